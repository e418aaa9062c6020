/**
 * Turns parts of the web pages into HTML, for a page without scripts. Only for parts without state or events.
 */
import type { ComponentChildren, VNode } from "../../web/lib/preact.js";
import { escaped } from "./svg.js";

export function markupOf(content: ComponentChildren): string {
  if (content === undefined || content === null || typeof content === "boolean") return "";
  if (Array.isArray(content)) return content.map(markupOf).join("");
  if (typeof content !== "object") return escaped(String(content));
  const { type, props } = content as VNode;
  if (typeof type === "function") return markupOf((type as (given: unknown) => VNode)(props));
  const { children, ...attributes } = props;
  const written = Object.entries(attributes).map(([name, value]) => ` ${name}="${escaped(String(value))}"`);
  return `<${type}${written.join("")}>${markupOf(children)}</${type}>`;
}
