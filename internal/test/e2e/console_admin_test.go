//go:build full

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestConsoleAdministration uploads a certificate, joins a machine and finds both in the audit log.
// A viewer gets none of these controls.
func TestConsoleAdministration(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := newCluster(t, 1, local.TestDatabase(t), "--jwt-secret-file", key, "--secrets-key-file", secretsKey(t))
	cas := c.certify()
	c.options[0].Env = append(c.options[0].Env, "PKI_DIR="+cas)
	c.start()
	b := openConsole(t, c.nodes[0].URL())
	admin := b.signIn(c, key, "ann", "admin")

	b.press("Certificates")
	b.press("Upload certificate")
	first, firstKey := certificate(t, "first.example.com")
	second, secondKey := certificate(t, "second.example.com")
	b.paste("[name=name]", "shop-tls")
	b.attach("Certificate chain", first)
	b.attach("Private key", secondKey)
	b.invalid("private_key", "")
	b.accessible()
	b.picture("console-upload")
	b.attach("Private key", firstKey)
	b.press("Upload")
	b.sees("CN=first.example.com", "less than a day left")
	b.press("Replace certificate")
	b.attach("Certificate chain", second)
	b.attach("Private key", secondKey)
	b.sees("This replaces the secret shop-tls")
	b.intercept("record the upload", `(url, init) => (init.method && (restore(), window.uploaded = url), real(url, init))`)
	b.press("Upload")
	b.sees("CN=second.example.com", "Previous versions")
	b.does("expect the previewed version", `/expect_version=(?!none)/.test(uploaded) ? "" : uploaded`)
	b.press("Certificates")
	b.sees("shop-tls", "second.example.com", "less than a day left")
	b.picture("console-certificates")

	b.press("Machines")
	b.sees("No machine has joined yet")
	b.press("Create join token")
	b.paste("[name=fleet]", "edge")
	b.accessible()
	b.loseResponses()
	b.press("Create")
	b.sees("The token edge may have been created, but cannot be shown", "This revokes the active token edge")
	b.picture("console-token-lost")
	b.endLoss()
	b.intercept("hold the token", `async (url, init) => {
		const response = await real(url, init);
		if (!isWrite(url, init)) return response;
		restore();
		await new Promise((resolve) => { window.release = resolve; });
		return response;
	}`)
	b.press("Create")
	b.does("send the write", `window.release ? "" : "not yet"`)
	b.press("Close")
	b.lacks("Create a join token")
	b.does("release the response", `release() ?? ""`)
	b.sees("The token edge was created, but cannot be shown")
	b.press("Dismiss")
	b.press("Create join token")
	b.paste("[name=fleet]", "edge")
	b.press("Create")
	b.sees("shown only once")
	b.picture("console-token")
	command, err := b.eval(`document.querySelector("dialog .command code").textContent`)
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimPrefix(command, "sudo ecp-agent join ")
	m := newJoinedMachine(t, "edge-1")
	m.expect(0, "", append(m.join(token), "--no-start")...)
	b.press("Close")
	b.sees("edge-1", "1 of 1")
	b.lacks(token)
	b.accessible()
	b.picture("console-agents")
	b.press("Revoke")
	b.press("Revoke token")
	b.lacks("Join tokens")

	c.ecpctl(1, "", "--token", "wrong", "secrets", "list")
	b.press("Audit")
	b.sees("secret put", "join token revoked", "denied", "127.0.0.1")
	b.accessible()
	b.picture("console-audit")
	b.paste("[name=by]", "ann")
	b.lacks("denied listSecrets")
	b.sees("secret put")

	c.ecpctl(0, "", "--token", admin, "expose", "shop.example.com", "127.0.0.1:8080", "--no-tls")
	b.press("Sign out ann")
	b.signIn(c, key, "bob", "viewer")
	for _, page := range [][3]string{ // the link, a text, and the control that is missing
		{"Sites", "shop.example.com", "Add site"},
		{"shop.example.com", "HTTP only", "Edit site"},
		{"Requests", "Request ID", "Client"},
		{"Machines", "edge-1", "Create join token"},
		{"Certificates", "shop-tls", "Upload"},
		{"shop-tls", "CN=second", "Replace certificate"},
	} {
		b.press(page[0])
		b.sees(page[1])
		b.lacks(page[2])
	}
	b.lacks("Audit")
}

// signIn signs in with a new token that is signed with the key file, and returns it.
func (b *browser) signIn(c *cluster, key, subject, role string) string {
	b.t.Helper()
	token := strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", subject, "--role", role))
	b.paste(".login input", token)
	b.press("Sign in")
	b.sees("Sign out " + subject)
	return token
}

// attach chooses a file for the field with a label.
func (b *browser) attach(label, file string) {
	b.t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		b.t.Fatal(err)
	}
	b.does("attach a file to "+label, fmt.Sprintf(`(() => {
		const found = document.querySelector('[type=file][aria-label^=%q]'), transfer = new DataTransfer();
		if (!found) return "not in " + document.body.innerText;
		transfer.items.add(new File([%q], "file.pem"));
		found.files = transfer.files;
		found.dispatchEvent(new Event("change", {bubbles: true}));
		return "";
	})()`, label, content))
}

// invalid waits until a form's field is marked as invalid, and its description contains a text.
func (b *browser) invalid(name, text string) {
	b.t.Helper()
	b.does("find an error at "+name, fmt.Sprintf(`(() => {
		const field = document.querySelector('[name=%q][aria-invalid=true]');
		return document.getElementById(field?.getAttribute("aria-describedby"))?.innerText.includes(%q) ? "" : document.body.innerText;
	})()`, name, text))
}
