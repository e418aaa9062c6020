/** A node with a name loads this module before it starts. Among the nodes, all names resolve at once. */
import { imitateResolver } from "./resolver.js";

imitateResolver({ firstMs: 0, givenMs: 0 });
