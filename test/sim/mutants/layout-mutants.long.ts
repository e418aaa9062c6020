/** The mutants of changes of the layout, of wide rows and of cleared ranges that directed tests kill. */
import { testDirected } from "./directed.js";
import { LAYOUT_MUTANTS } from "./layout-mutants.js";

testDirected(LAYOUT_MUTANTS);
