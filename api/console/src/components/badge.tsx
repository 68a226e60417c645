// A state as a word with an icon, so that it does not depend on its colour.
import {
  CircleCheck,
  CircleDashed,
  CircleDot,
  CirclePause,
  CircleQuestionMark,
  CircleX,
  Clock,
  type LucideIcon,
  TriangleAlert,
  Unplug,
} from "lucide-preact";
import type { ComponentChildren } from "preact";

interface Look {
  tone: "good" | "busy" | "warn" | "bad" | "none";
  icon: LucideIcon;
  states: string[];
}

const looks: Look[] = [
  {
    tone: "good",
    icon: CircleCheck,
    states: ["Healthy", "healthy", "synced", "connected", "Successful", "ok", "valid", "following", "passed"],
  },
  { tone: "busy", icon: Clock, states: ["Progressing", "pending", "not_sent", "lagging", "ordering", "starting"] },
  { tone: "busy", icon: CircleQuestionMark, states: ["Inconclusive"] },
  { tone: "warn", icon: CirclePause, states: ["Paused", "maintenance"] },
  { tone: "warn", icon: Unplug, states: ["disconnected"] },
  {
    tone: "warn",
    icon: TriangleAlert,
    states: ["overdue", "shared", "absent", "held", "empty", "degraded", "slow", "suspect"],
  },
  {
    tone: "bad",
    icon: CircleX,
    states: ["Degraded", "rejected", "Failed", "Error", "down", "failing", "unhealthy", "broken"],
  },
  { tone: "none", icon: CircleDashed, states: ["idle"] },
  { tone: "none", icon: CircleQuestionMark, states: ["unknown", "no_data"] },
];

const otherLook: Look = { tone: "none", icon: CircleDot, states: [] };

export function Badge({ state, children }: { state: string; children?: ComponentChildren }) {
  const { tone, icon: Icon } = looks.find((look) => look.states.includes(state)) ?? otherLook;
  return (
    <span class={`badge ${tone}`}>
      <Icon />
      {children ?? state}
    </span>
  );
}
