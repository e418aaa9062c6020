/** The third quarter of the benches, each run tiny. */
import { testBenches } from "./shape.js";

testBenches(3);
