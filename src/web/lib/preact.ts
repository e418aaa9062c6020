/**
 * Preact with htm's templates. A browser gets the package's own file in place of this one (server/http/web-files.ts): it could
 * find a package by its name only with an import map, which is an inline script. The types are in standalone.d.ts.
 */
export {
  type ComponentChildren,
  h,
  html,
  render,
  useCallback,
  useEffect,
  useErrorBoundary,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
  type VNode,
} from "htm/preact/standalone";
