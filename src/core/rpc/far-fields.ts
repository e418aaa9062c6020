/**
 * The fields by which nodes in different datacenters name a large state instead of sending it (core/coordinator/far/).
 * They wait for the cluster version 13.
 */

import { digest } from "./codec-fields.js";
import { added, bool, bytes, list, struct, type TypeOf, text, u32 } from "./fields.js";

/** A state, named by the digest of its record. */
export const namedState = { storageKey: bytes, digest };

const omissionWish = struct({ datacenter: text, bytesMin: u32 });
const omittedState = struct({ index: u32, ...namedState, isReady: bool });

/** Asks to leave out the states from `bytesMin` on, if their records have a replica in this datacenter. */
export const omits = added(omissionWish);
/** The states that a page lacks for that reason, each with the index of its item. */
export const omitted = added(list(omittedState));

export type OmissionWish = TypeOf<typeof omissionWish>;
export type OmittedState = TypeOf<typeof omittedState>;
export type NamedState = Pick<OmittedState, "storageKey" | "digest">;
