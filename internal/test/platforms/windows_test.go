//go:build full && linux

package platforms

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const jwtSecret = "0123456789abcdef0123456789abcdef"

// windowsUser runs ecpctl.exe in a directory whose name has a space.
type windowsUser struct {
	program

	// home is the user's home directory, as Linux sees it.
	home string
}

func newWindowsUser(t *testing.T) windowsUser {
	t.Helper()
	exe := filepath.Join(build(t, "windows/amd64", "ecpctl"), "ecpctl.exe")
	wine, drive := startWine(t)
	home := strings.TrimPrefix(windowsEnv(t, wine, "USERPROFILE"), "C:")
	u := windowsUser{program: wine, home: filepath.Join(drive, strings.ReplaceAll(home, `\`, "/"))}
	u.command = append(u.command, exe, "--timeout", testkit.Patience.String())
	u.dir = filepath.Join(drive, "my work")
	check(t, os.Mkdir(u.dir, 0o755))
	return u
}

func (u windowsUser) path(name string) string { return filepath.Join(u.dir, name) }

// do runs a command line without quotes, which must succeed.
func (u windowsUser) do(t *testing.T, line string) string {
	t.Helper()
	return u.run(t, strings.Fields(line)...)
}

// refuses checks that a command line fails with a message.
func (u windowsUser) refuses(t *testing.T, line, message string) {
	t.Helper()
	_, err := u.try(t, strings.Fields(line)...)
	contains(t, fmt.Sprint(err), message)
}

// redirect saves text as ">" does in Windows PowerShell.
func redirect(t *testing.T, path, text string) {
	t.Helper()
	encoded, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
	check(t, err)
	writeFile(t, path, encoded)
}

// checkPrivate relies on Wine, which derives a file's mode from its access control list.
func checkPrivate(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	check(t, err)
	if info.Mode().Perm()&0o007 != 0 {
		t.Errorf("other users have access to %s: %s", path, info.Mode())
	}
}

// TestWindows runs the main commands of ecpctl under Wine. Each step builds on the previous ones.
func TestWindows(t *testing.T) {
	short.Soak(t)
	u := newWindowsUser(t)
	c := startCluster(t, 1, func(_ int, o *launch.NodeOptions) { o.Env = append(o.Env, "JWT_SECRET="+jwtSecret) })
	check(t, pki.Init(u.path("pki"), "ecp.internal"))
	u.signIn(t, c.URLs()[0])
	t.Run("resources", u.applyResources)
	t.Run("sites", u.applySites)
	t.Run("certificates", u.useCertificates)
	t.Run("backups", u.saveFiles)
}

func (u windowsUser) signIn(t *testing.T, server string) {
	writeFile(t, u.path("secret"), jwtSecret)
	const create = "token create --secret-file secret --subject ann --role admin --ttl 1d"
	u.do(t, create+" --to private.token")
	checkPrivate(t, u.path("private.token"))
	contains(t, u.do(t, "whoami --token-file private.token --server "+server), "ann")

	redirect(t, filepath.Join(u.home, "ann.token"), u.do(t, create))
	u.do(t, `context set prod --token-file ~\ann.token --server `+server)
	u.do(t, "context use prod")
	checkPrivate(t, filepath.Join(u.home, ".config/ecpctl/config.yaml"))
	contains(t, u.do(t, "whoami"), "ann")
	contains(t, u.do(t, "version"), "ecpctl")
	contains(t, u.do(t, "cluster"), "node-0")
	u.do(t, "status")
}

func (u windowsUser) applyResources(t *testing.T) {
	check(t, os.CopyFS(u.path("edge"), os.DirFS(quickstart(t))))
	u.do(t, `apply --fleet raw -f edge\*.yaml`)
	u.do(t, `diff --fleet raw --exit-code -f .\edge\`)
	u.refuses(t, `apply --fleet raw -f edge\*.json`, `no file matches edge\*.json`)
	for _, format := range []string{"yaml", "json"} {
		redirect(t, u.path("saved."+format), u.do(t, "get resources --fleet raw -o "+format))
		u.do(t, "diff --fleet raw --exit-code -f saved."+format)
	}
	contains(t, u.do(t, "history --fleet raw"), "ann")
}

func (u windowsUser) applySites(t *testing.T) {
	const sites = "sites:\n  shop.test: {no-tls: true, targets: 'https://127.0.0.1:1', backend-ca: 'tls\\ca.pem'}\n"
	ca := readFile(t, u.path("pki/nodes.crt"))
	writeFile(t, u.path("sites/sites.yaml"), sites)
	writeFile(t, u.path("sites/tls/ca.pem"), ca)
	u.do(t, `sites apply --fleet edge -f sites\sites.yaml`)
	redirect(t, u.path("sites/tls/ca.pem"), ca)
	u.do(t, `sites diff --fleet edge --exit-code -f sites\sites.yaml`)
	u.refuses(t, "sites apply --fleet edge -f sites", "-f takes one site file")

	u.do(t, "expose wiki.test 127.0.0.1:1 --fleet edge --no-tls")
	contains(t, u.do(t, "sites"), "wiki.test")
	redirect(t, u.path("exported.yaml"), u.do(t, "sites export --fleet edge"))
	u.do(t, "sites diff --fleet edge --prune --exit-code -f exported.yaml")
	u.do(t, "rollback --fleet edge --to 1")
	if listed := u.do(t, "sites"); strings.Contains(listed, "wiki.test") {
		t.Errorf("after the rollback:\n%s", listed)
	}
}

func (u windowsUser) useCertificates(t *testing.T) {
	redirect(t, u.path("web.crt"), readFile(t, u.path("pki/nodes.crt")))
	redirect(t, u.path("web.key"), readFile(t, u.path("pki/nodes.key")))
	u.do(t, "secrets put web --cert web.crt --key web.key")
	for range 2 { // the second run replaces the files
		contains(t, u.do(t, "bootstrap edge-1 --fleet edge --pki pki --out edge-1"), `envoy -c "C:\my work\edge-1\bootstrap.yaml"`)
	}
	checkPrivate(t, u.path("edge-1/certificate.yaml"))
}

func (u windowsUser) saveFiles(t *testing.T) {
	check(t, os.Mkdir(u.path("saved"), 0o755))
	u.do(t, `backup saved\state --verify`)
	u.do(t, `backup saved\state --force`)
	checkPrivate(t, u.path("saved/state"))
	u.do(t, `restore saved\state --yes`)
	u.do(t, `cluster profile heap saved\heap`)
	if files, err := os.ReadDir(u.path("saved")); err != nil || len(files) != 2 {
		t.Errorf("the directory has %v, want the backup and the profile: %v", files, err)
	}
}
