/**
 * The check of a request that is copied field by field. With `satisfies EveryField<…>`, the copy must name the optional
 * fields too, except those in `LeftOut`. So a new option cannot be dropped in silence.
 */
export type EveryField<Source, LeftOut extends keyof Source = never> = Record<Exclude<keyof Source, LeftOut>, unknown>;
