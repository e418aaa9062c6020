/** Large simulated clusters whose layout changes. */
import { testLargeClusters } from "./large-clusters.js";

testLargeClusters({ changesLayout: true });
