// The rollouts that wait for a person. Each links to its fleet, which shows the change and has the button.
import { ArrowRight } from "lucide-preact";
import { mayChange, path } from "../client/api";
import { useData } from "../client/live";
import { link } from "../client/route";
import { Ago, count, withoutOverrides } from "../components/parts";
import type { Fleet, Rollout } from "../wire";

export function Approvals({ tenant, fleets }: { tenant: string; fleets: Fleet[] }) {
  if (!fleets.length) return null;
  return (
    <section class="card approvals" aria-label="Approvals">
      <h2>{count(fleets.length, "rollout awaits", "rollouts await")} approval</h2>
      <ul>
        {fleets.map((fleet) => (
          <Waiting key={`${fleet.name}/${fleet.revision}`} tenant={tenant} fleet={fleet} />
        ))}
      </ul>
    </section>
  );
}

function Waiting({ tenant, fleet: { name, revision, changed } }: { tenant: string; fleet: Fleet }) {
  const action = mayChange(tenant, name) ? "Review" : "View";
  const { data: rollout } = useData<Rollout>(path("tenants", tenant, "fleets", name, "rollout"), { once: true });
  const earlier = rollout ? rollout.to - rollout.from - 1 : 0;
  const subject = `revision ${revision} of fleet ${name}`;
  return (
    <li>
      <div>
        <h3>{changed?.message ? withoutOverrides(changed.message) : `A change to ${name}`}</h3>
        <small>
          Revision {revision} of fleet {name}
          {changed && (
            <>
              , by {withoutOverrides(changed.by)}, <Ago at={changed.at} />
            </>
          )}
          {earlier > 0 && `, with ${count(earlier, "earlier revision")}`}
        </small>
      </div>
      <a class="button main" href={link(tenant, "fleets", name)} aria-label={`${action} ${subject}`}>
        {action} <ArrowRight size={16} aria-hidden="true" />
      </a>
    </li>
  );
}
