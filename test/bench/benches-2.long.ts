/** The second third of the benches, each run tiny. */
import { testBenches } from "./shape.js";

testBenches(2);
