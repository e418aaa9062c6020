/**
 * The seed of all tests that draw at random. It is fixed, so that a commit passes or fails each time alike.
 * MURMUR_FUZZ_SEED tries another one.
 */
import * as fc from "fast-check";

export const SEED = Number(process.env.MURMUR_FUZZ_SEED ?? 20_261_226);

fc.configureGlobal({ seed: SEED });
// By default the error of a property is only the `cause` of the report, and TAP leaves that out.
fc.installGlobalPlugin(fc.defaultReporter({ includeErrorInReport: true }));
