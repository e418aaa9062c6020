/**
 * A table from its columns. On a phone each row becomes a block, in which every cell has its title beside it.
 */
import { type ComponentChildren, html, type VNode } from "../lib/preact.js";

export interface Column<Row> {
  readonly title: string;
  readonly isNumber?: true;
  cell(row: Row): ComponentChildren;
}

/** The first column names the row. */
export function table<Row>(label: string, rows: readonly Row[], columns: readonly Column<Row>[]): VNode {
  const classOf = ({ isNumber }: Column<Row>) => (isNumber ? "right" : undefined);
  const cellOf = (row: Row, column: Column<Row>, index: number) =>
    index === 0
      ? html`<th scope="row">${column.cell(row)}</th>`
      : html`<td class=${classOf(column)} data-title=${column.title}><span>${column.cell(row) ?? "–"}</span></td>`;
  return html`<div class="scrolls">
    <table class="table blocks" aria-label=${label}>
      <thead><tr>${columns.map((column) => html`<th scope="col" class=${classOf(column)}>${column.title}</th>`)}</tr></thead>
      <tbody>${rows.map((row) => html`<tr>${columns.map((column, index) => cellOf(row, column, index))}</tr>`)}</tbody>
    </table>
  </div>`;
}
