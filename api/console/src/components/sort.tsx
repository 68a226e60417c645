// The heading of a column by which a list can be sorted.
import { ArrowDown, ArrowUp, ChevronsUpDown } from "lucide-preact";

interface Props {
  /** The order of the column's values while the list is sorted by it. */
  direction: "ascending" | "descending";
  active: boolean;
  choose: () => void;
  class?: string;
  children: string;
}

export function SortHeading({ direction, active, choose, class: look, children }: Props) {
  const Arrow = direction === "ascending" ? ArrowUp : ArrowDown;
  const Icon = active ? Arrow : ChevronsUpDown;
  return (
    <th class={look} aria-sort={active ? direction : undefined}>
      <button type="button" class="sort" aria-label={`Sort by ${children}`} onClick={choose}>
        {children}
        <Icon size={14} aria-hidden="true" />
      </button>
    </th>
  );
}
