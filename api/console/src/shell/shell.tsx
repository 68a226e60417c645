// The frame of all pages for a user who has signed in.
import { UndoneWrites } from "../changes/undone";
import { firstReads } from "../client/live";
import { WrittenFindings } from "../components/findings";
import { ConnectionBanner } from "../session/connection";
import type { Whoami } from "../wire";
import { useFocusOnNavigation } from "./focus";
import { type Address, CurrentPage } from "./pages";
import { Sidebar } from "./sidebar";

export function Shell({ address, user }: { address: Address; user: Whoami }) {
  useFocusOnNavigation();
  return (
    <>
      <Sidebar address={address} user={user} />
      <LoadingBar />
      <ConnectionBanner />
      <WrittenFindings key={address.tenant} />
      <UndoneWrites key={`undone ${address.tenant}`} />
      <CurrentPage address={address} />
    </>
  );
}

function LoadingBar() {
  return firstReads.value > 0 ? <div class="loading" /> : null;
}
