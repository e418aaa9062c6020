/**
 * The types of `htm/preact/standalone`, as far as the pages use it. Preact's own types bring those of the DOM with
 * them, and would change the globals of all code for Node.js once `murmur bench` draws with a part of the pages.
 */

export interface VNode {
  readonly type: string | ((props: never) => ComponentChildren);
  readonly props: { readonly children?: ComponentChildren };
}

export type ComponentChildren = VNode | object | string | number | boolean | null | undefined;

/** Components are used by `h(Component, props)`, because the compiler checks nothing within a template. */
export declare function h<Props>(
  component: (props: Props) => ComponentChildren,
  props: NoInfer<Props> & { readonly key?: unknown },
  ...children: ComponentChildren[]
): VNode;
export declare function html(texts: TemplateStringsArray, ...values: unknown[]): VNode;
export declare function render(tree: VNode, parent: object): void;

export declare function useState<State>(
  first: State | (() => State),
): [State, (next: State | ((last: State) => State)) => void];
export declare function useState<State = undefined>(): ReturnType<typeof useState<State | undefined>>;
export declare function useRef<Value>(first: Value): { current: Value };
export declare function useRef<Value>(first: null): { current: Value | null };
export declare function useMemo<Value>(make: () => Value, inputs: readonly unknown[]): Value;
export declare function useCallback<Callback>(callback: Callback, inputs: readonly unknown[]): Callback;
/** `effect` may return a function that undoes it. */
export declare function useEffect(effect: () => unknown, inputs?: readonly unknown[]): void;
export declare const useLayoutEffect: typeof useEffect;
export declare function useErrorBoundary(onError?: (error: unknown) => void): [error: unknown, forget: () => void];
