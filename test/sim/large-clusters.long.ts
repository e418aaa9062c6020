/** Large simulated clusters whose layout stays as it is. */
import { testLargeClusters } from "./large-clusters.js";

testLargeClusters({ changesLayout: false });
