// What users see when the node, or the `ecpctl console` in front of it, does not serve the page's requests.
import { reachable, relayFailure, silent, stale } from "../client/api";
import { useTitle } from "../components/parts";
import { locked, viaEcpctl } from "./session";

export function ConnectionBanner() {
  const text = connectionProblem();
  return text ? <p class="banner" role="status">{text}</p> : null;
}

function connectionProblem(): string {
  if (!reachable.value && viaEcpctl) {
    return "ecpctl console has stopped, or its SSH tunnel has closed, so the data may be out of date. If it has stopped, run it again and open its new URL.";
  }
  if (!reachable.value) return "This node is not responding, so the data may be out of date. The page will update when the node is back.";
  if (relayFailure.value) return relayFailure.value + " The page retries automatically.";
  if (silent.value) return "This node is not responding, or the connection to it is broken, so the data may be out of date.";
  if (stale.value) return "This node has no leader or is catching up, so the data may be out of date. Try the console of another node.";
  return "";
}

/** Replaces the sign-in page behind `ecpctl console`. Either ecpctl has rejected the browser, or the cluster has rejected ecpctl. */
export function NotAdmitted() {
  useTitle("No access");
  return (
    <main class="login no-role">
      <h1>No access to the console</h1>
      <p class="trouble" role="alert">The request was refused: {locked.value}.</p>
      <p>
        For a new URL, press Enter in the terminal where <code>ecpctl console</code> is running. If its token has expired or was revoked,
        start it again with valid credentials.
      </p>
    </main>
  );
}
