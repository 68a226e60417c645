// The table of pages: their addresses, and their links in the sidebar.
import {
  ArrowLeftRight,
  Boxes,
  ChartColumn,
  Globe,
  KeyRound,
  Layers,
  LayoutDashboard,
  type LucideIcon,
  Network,
  Radar,
  ScrollText,
  Server,
  ShieldCheck,
  UsersRound,
  Waypoints,
  Zap,
} from "lucide-preact";
import type { ComponentChildren } from "preact";
import { AccessPage } from "../access/access";
import { ChangePage } from "../changes/change";
import { hasRole } from "../client/api";
import { parameters } from "../client/route";
import { AuditPage } from "../cluster/audit";
import { ClusterPage } from "../cluster/cluster";
import { Events } from "../cluster/events";
import { FleetPage } from "../fleets/fleet";
import { Fleets } from "../fleets/fleets";
import { Agents } from "../machines/agents";
import { Overview } from "../overview/overview";
import { ProxiesPage } from "../proxies/proxies";
import { ProxyPage } from "../proxies/proxy";
import { Reports } from "../reports/reports";
import { Expiries } from "../secrets/expiries";
import { SecretPage, Secrets } from "../secrets/secrets";
import { EditService } from "../services/edit";
import { ServicePage } from "../services/service";
import { Services } from "../services/services";
import { SourcePage, Sources } from "../services/sources";
import { EditSite, NewSite } from "../sites/expose";
import { Requests } from "../sites/requests";
import { SitePage } from "../sites/site";
import { Sites } from "../sites/sites";

/** The parts of "#/TENANT/PAGE/NAME/PART/ACTION". A missing part is empty. */
export interface Address {
  tenant: string;
  page: string;
  name: string;
  part: string;
  action: string;
}

export interface Page {
  /** The PAGE of its address. */
  id: string;
  /** Other values of PAGE that belong to it, such as that of a form. */
  aliases?: string[];
  label: string;
  icon: LucideIcon;
  /** Hides the link from users who are not administrators. The API decides what they can read. */
  adminOnly?: boolean;
  /** Shows an address without a NAME. */
  view: (address: Address) => ComponentChildren;
  /** Shows an address with a NAME. */
  detail?: (address: Address) => ComponentChildren;
}

export interface Group {
  label: string;
  pages: Page[];
}

const sites: Page = { id: "sites", aliases: ["new-site"], label: "Sites", icon: Globe, view: SitesView };

export const groups: Group[] = [
  { label: "", pages: [{ id: "overview", label: "Overview", icon: LayoutDashboard, view: Overview }] },
  {
    label: "Routing",
    pages: [
      sites,
      { id: "requests", label: "Requests", icon: ArrowLeftRight, view: Requests },
      { id: "services", label: "Services", icon: Boxes, view: Services, detail: ServiceView },
      { id: "sources", label: "Sources", icon: Radar, view: Sources, detail: SourcePage },
    ],
  },
  {
    label: "Infrastructure",
    pages: [
      { id: "fleets", label: "Fleets", icon: Layers, view: Fleets, detail: FleetView },
      { id: "proxies", label: "Proxies", icon: Waypoints, view: ProxiesPage, detail: ProxyView },
      { id: "machines", label: "Machines", icon: Server, view: Agents },
      { id: "cluster", label: "Cluster", icon: Network, view: ClusterPage },
    ],
  },
  {
    label: "Security",
    pages: [
      { id: "certificates", label: "Certificates", icon: ShieldCheck, view: Expiries },
      { id: "secrets", label: "Secrets", icon: KeyRound, view: Secrets, detail: SecretPage },
      { id: "access", label: "Access", icon: UsersRound, adminOnly: true, view: AccessPage },
    ],
  },
  {
    label: "Activity",
    pages: [
      { id: "events", label: "Events", icon: Zap, view: Events },
      { id: "reports", label: "Reports", icon: ChartColumn, view: Reports },
      { id: "audit", label: "Audit", icon: ScrollText, adminOnly: true, view: AuditPage },
    ],
  },
];

/** Returns the page of an address. An unknown address shows the sites. */
export function pageOf({ page }: Address): Page {
  return groups.flatMap((group) => group.pages).find((p) => p.id === page || p.aliases?.includes(page)) ?? sites;
}

export function isListed(page: Page, tenant: string): boolean {
  return !page.adminOnly || hasRole("admin", tenant);
}

/** Shows the page of an address. Only the tabs of one object share their state. */
export function CurrentPage({ address }: { address: Address }) {
  const { view, detail } = pageOf(address);
  const View = address.name && detail ? detail : view;
  return <View key={`${address.tenant}/${address.page}/${address.name}`} {...address} />;
}

function SitesView({ tenant, page, name: fleet, part: host, action }: Address) {
  if (page === "new-site") return <NewSite tenant={tenant} />;
  if (!host) return <Sites tenant={tenant} />;
  const View = action === "edit" ? EditSite : SitePage;
  return <View key={host} tenant={tenant} fleet={fleet} host={host} />;
}

function FleetView({ tenant, name, part }: Address) {
  if (part === "change") return <ChangePage key={String(parameters.value)} tenant={tenant} fleet={name} />;
  return <FleetPage tenant={tenant} name={name} tab={part} />;
}

function ServiceView({ tenant, name, part }: Address) {
  const View = part === "edit" ? EditService : ServicePage;
  return <View tenant={tenant} name={name} />;
}

function ProxyView({ tenant, name }: Address) {
  return <ProxyPage tenant={tenant} id={name} />;
}
