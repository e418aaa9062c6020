/**
 * Preact with htm's templates. A browser gets the package's own file in place of this one (http/web-files.ts): it could
 * find a package by its name only with an import map, which is an inline script. So only types may be added here.
 */
import { h as anyElement } from "htm/preact/standalone";
import type { ComponentChildren, VNode } from "preact";

export {
  html,
  render,
  useCallback,
  useEffect,
  useErrorBoundary,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from "htm/preact/standalone";
export type { ComponentChildren, VNode };

/** Components are used by `h(Component, props)`, because the compiler checks nothing within a template. */
export const h = anyElement as <Props>(
  component: (props: Props) => VNode | null,
  props: NoInfer<Props> & { readonly key?: string | number },
  ...children: ComponentChildren[]
) => VNode;
