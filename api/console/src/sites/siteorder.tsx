// The order of the list of sites. The node sorts it, so that it covers all pages.
import { parameters, setParameter } from "../client/route";
import { SortHeading } from "../components/sort";

/** The values of the API's parameter. "" is its default, the worst health first. */
const orders = ["", "name", "traffic", "errors"] as const;

type Order = (typeof orders)[number];

export function chosenOrder(): Order {
  return orders.find((order) => order === parameters.value.get("order")) ?? "";
}

export function SiteHeading({ order, children }: { order: Order; children: string }) {
  return (
    <SortHeading
      class={order === "traffic" || order === "errors" ? "number" : undefined}
      direction={order === "name" ? "ascending" : "descending"}
      active={order === chosenOrder()}
      choose={() => setParameter("order", order)}
    >
      {children}
    </SortHeading>
  );
}
