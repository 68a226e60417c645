// The sidebar. In a narrow window it is a bar at the top, with a button that unfolds the rest.
import { ExternalLink, LogOut, Menu, X } from "lucide-preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { path } from "../client/api";
import { useData } from "../client/live";
import { go, link } from "../client/route";
import { mayLeave } from "../client/unsaved";
import { SearchButton } from "../search/search";
import { signOut, token, viaEcpctl } from "../session/session";
import type { TenantList, Whoami } from "../wire";
import { focusHeading } from "./focus";
import { type Address, type Group, groups, isListed, pageOf } from "./pages";

export function Sidebar({ address, user }: { address: Address; user: Whoami }) {
  const [open, setOpen] = useState(false);
  const toggle = useRef<HTMLButtonElement>(null);
  // A plain effect runs after the next paint, and would miss an event before it.
  useLayoutEffect(() => {
    if (!open) return undefined;
    const close = () => setOpen(false);
    const closeOnEscape = (event: KeyboardEvent) => {
      if (event.key !== "Escape" || document.querySelector("dialog[open]")) return;
      close();
      toggle.current?.focus();
    };
    addEventListener("hashchange", close);
    addEventListener("keydown", closeOnEscape);
    return () => {
      removeEventListener("hashchange", close);
      removeEventListener("keydown", closeOnEscape);
    };
  }, [open]);
  // The link to the present address causes no navigation, which would close the menu and move the focus.
  const onFollow = (href: string) => {
    if (href !== location.hash) return;
    setOpen(false);
    focusHeading();
  };
  return (
    <header class="sidebar">
      <a class="skip" href={location.hash} onClick={skipToContent}>
        Skip to content
      </a>
      <a class="brand" href={link(address.tenant, "overview")}>
        <img src="/console/icon.svg" alt="" />
        <span>envoy-control-plane</span>
      </a>
      <SearchButton tenant={address.tenant} />
      <button
        ref={toggle}
        type="button"
        class="menu-button"
        aria-expanded={open}
        aria-controls="menu"
        onClick={() => setOpen(!open)}
      >
        {open ? <X /> : <Menu />}
        Menu
      </button>
      <div id="menu" class={open ? "menu open" : "menu"}>
        <TenantChoice tenant={address.tenant} />
        <nav aria-label="Pages">
          {groups.map((group) => (
            <Links key={group.label} group={group} address={address} onFollow={onFollow} />
          ))}
          {user.grafana && (
            <a href={`${user.grafana}/d/envoy-control-fleets`} target="_blank" rel="noreferrer">
              <ExternalLink />
              Grafana
            </a>
          )}
        </nav>
      </div>
      <Account user={user} />
    </header>
  );
}

/** The fragment of the URL selects the page, so it cannot also name the link's target. */
function skipToContent(event: Event) {
  event.preventDefault();
  const main = document.querySelector("main");
  main?.setAttribute("tabindex", "-1");
  main?.focus();
}

function Links({ group, address, onFollow }: { group: Group; address: Address; onFollow: (href: string) => void }) {
  const current = pageOf(address);
  const labelID = group.label ? `group-${group.label}` : undefined;
  const pages = group.pages.filter((page) => isListed(page, address.tenant));
  return (
    <div>
      {labelID && <p id={labelID}>{group.label}</p>}
      <ul aria-labelledby={labelID}>
        {pages.map((page) => {
          const href = link(address.tenant, page.id);
          return (
            <li key={page.id}>
              <a href={href} aria-current={page === current ? "page" : undefined} onClick={() => onFollow(href)}>
                <page.icon />
                {page.label}
              </a>
            </li>
          );
        })}
      </ul>
    </div>
  );
}

/** Lets users who see several tenants choose one. */
function TenantChoice({ tenant }: { tenant: string }) {
  const { data } = useData<TenantList>(`${path("tenants")}?limit=1000`);
  if (!data || data.items.length < 2) return null;
  const choose = (select: HTMLSelectElement) => {
    go(link(select.value, "overview"));
    select.value = tenant; // the user may decide to stay
  };
  return (
    <label class="tenant">
      Tenant
      <select aria-label="Tenant" value={tenant} onChange={(event) => choose(event.currentTarget)}>
        {data.items.map(({ name }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  );
}

function Account({ user }: { user: Whoami }) {
  const name = user.name || user.subject;
  return (
    <div class="account">
      {token.value && !viaEcpctl && (
        <button type="button" onClick={() => mayLeave() && signOut()}>
          <LogOut />
          Sign out {name}
        </button>
      )}
      {viaEcpctl && <small class="identity">{name}, through ecpctl</small>}
      {user.cluster_id && (
        <small class="identity">
          cluster{" "}
          {user.trust_domain ? (
            <>
              <b>{user.trust_domain}</b> ({user.cluster_id})
            </>
          ) : (
            user.cluster_id
          )}
        </small>
      )}
    </div>
  );
}
