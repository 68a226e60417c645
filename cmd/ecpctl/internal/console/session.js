// Runs on the page of a one-time URL, and before the console's own script.
(() => {
  // localStorage is shared by the tabs of one origin, which includes the port. A later program on that
  // port can read the key, but the key is useless once this ecpctl has stopped.
  const storedKey = "ecp-ecpctl-key";
  const heldKey = () => localStorage.getItem(storedKey) ?? "";

  async function admit() {
    const code = location.hash.slice(1);
    history.replaceState(null, "", location.pathname);
    try {
      const response = await fetch("/ecpctl/admit", { method: "POST", body: code, headers: { Authorization: "Bearer " + heldKey() } });
      const result = await response.json();
      if (!response.ok) throw new Error(result.detail);
      localStorage.setItem(storedKey, result.key);
      location.replace(result.page);
    } catch (e) {
      document.getElementById("result").replaceChildren(document.getElementById("failure").content.cloneNode(true));
      document.getElementById("reason").textContent = e.message.replace(/^./, (first) => first.toUpperCase()) + ".";
    }
  }

  if (location.pathname === "/ecpctl/open") {
    addEventListener("hashchange", admit); // pasting a new URL does not load the page again
    admit();
    return;
  }
  // The console uses the key like a pasted token.
  sessionStorage.setItem("ecp-token", heldKey());
  document.documentElement.dataset.ecpctlKey = storedKey;
})();
