/** The mutants of the expiry of agreed values, which directed tests kill. */
import { testDirected } from "./directed.js";
import { EXPIRY_MUTANTS } from "./expiry-mutants.js";

testDirected(EXPIRY_MUTANTS);
