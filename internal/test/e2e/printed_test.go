//go:build full

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestPrintedCommands runs every command in the documents and help texts, in a shell, against a cluster of
// `envoy-control-plane dev`. It keeps their order, but runs commands that delete something last.
// It runs in its own network namespace, so every port is the printed one; only placeholders are replaced.
func TestPrintedCommands(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t, "pebble", "registries", "kubernetes") {
		return
	}
	r := newReader(t, bin)
	r.tryAll(inText("dev", "", strings.Split(r.dev.said.String(), "\n"))) // before the guide replaces dev's source
	r.followRegistries()
	all := inManual(t, "../../..")
	for _, program := range []string{"ecpctl", "envoy-control-plane"} {
		help := r.inHelp(program)
		if len(help) == 0 {
			t.Fatalf("found no command in the help of %s", program)
		}
		all = append(all, help...)
	}
	r.tryAll(all)
}

// inManual returns the commands in the documents of a source tree, except those that other tests run.
func inManual(t *testing.T, root string) []printed {
	t.Helper()
	all := slices.Concat(inMarkdown(t, root+"/README.md"), inGuides(t, root+"/docs"), inGuides(t, root+"/deploy"))
	for i := range all { // the rules below name each guide by its path in this checkout
		all[i].where = "../../.." + strings.TrimPrefix(all[i].where, root)
	}
	// The code blocks of these guides have their own tests: TestPrintedCommandsOf... in this package,
	// TestQuickStart and TestRealNode in internal/test/kubernetes, and internal/test/compose.
	walkthroughs := []string{
		readme, tutorial, installGuide, exposeGuide, gatewayGuide, loginGuide, recipesGuide,
		"../../../docs/kubernetes/quickstart.md", "../../../docs/kubernetes/controller.md",
		"../../../docs/kubernetes/managed-proxies.md", "../../../docs/kubernetes/ingress.md", "../../../docs/deploy/compose.md",
	}
	all = slices.DeleteFunc(all, func(p printed) bool { return slices.Contains(walkthroughs, p.where) && !p.sentence })
	// TestPrintedCommandsOfRESTGuide runs the other commands of that guide.
	all = slices.DeleteFunc(all, func(p printed) bool { return p.where == restGuide && !readsEvents(p.text) })
	// TestVMGuide and TestRestoreOnANewAddress run the commands that need machines of their own.
	all = slices.DeleteFunc(all, func(p printed) bool {
		onMachines := p.where == vmGuide || p.where == backupGuide
		return onMachines && strings.Contains(p.text, "join-tokens")
	})
	if len(all) == 0 {
		t.Fatal("found no command in the documents")
	}
	return all
}

// tryAll runs commands in their order, but those that delete something last.
func (r *reader) tryAll(all []printed) {
	r.t.Helper()
	for _, last := range []bool{false, true} {
		for _, p := range all {
			if deletes.MatchString(p.text) == last {
				r.try(p)
			}
		}
	}
	r.t.Logf("ran %d commands", len(r.tried))
}

// placeholders replaces names, files and numbers in printed commands with real ones. Longer texts come before
// their parts.
func (r *reader) placeholders() *strings.Replacer {
	return strings.NewReplacer(append(r.registries,
		"http://cp-0:8080,http://cp-1:8080,http://cp-2:8080", r.servers(),
		"cp-", "node-", // the names of dev's nodes
		"http://cp-0.example.com:8080", r.urls[0], "http://NODE:8080", r.urls[0], "NODE...", "node-3", "NODE", "node-2",
		"delete proxy PROXY", "proxies delete edge-7", // the example of the help, which can succeed only once
		"FLEET", "edge", "AGENT", "edge-9", "SERVICE", "shop", "PROXY", "edge-1",
		"-f FILE", "-f listener.yaml", "NAME --cert CERT --key KEY", "edge-tls --cert edge.pem --key edge-key.pem",
		"certificates renew NAME", "certificates renew shop",
		"ecpctl expose ", "ecpctl expose --fleet edge ", // the tenant has several fleets
		"sites export ", "sites export --fleet edge ", "-f sites.yaml", "-f sites.yaml --fleet edge",
		"sources NAME", "sources consul-eu", "sources release NAME", "sources release consul-eu",
		"serve ...", "serve --bind 127.0.0.1",
		"/run/secrets/gossip", "gossip",
		"/run/secrets/jwt", "jwt", "/etc/ecp/jwt", "jwt", "JWT_SECRET=...", "JWT_SECRET=$JWT_SECRET",
		"import /etc/envoy", "import envoy.yaml", "/var/lib/ecp", "node-0", "--data-dir D", "--data-dir node-0", "--data-dir A", "--data-dir node-0", "--data-dir B", "--data-dir node-1",
		"/tmp/other", "other",
		"postgres://user@host/envoy_control", r.database, "--database-url URL", "--database-url "+r.database,
		"5f0c6c2e9b1d4a77/4711", r.lastEvent(), "4711", "1",
		"--expect-revision 12", "--expect-revision "+strconv.FormatUint(r.revision(), 10),
		"of-another-cluster.snapshot --from-cluster b61a07a7985d670e", "monday.snapshot --from-cluster "+r.clusterID(),
		// Endpoints that are down would be refused.
		"put web 10.0.0.1:8080 10.0.0.2:8080", "put web 127.0.0.1:10080 127.0.0.1:10081",
		"put web 10.0.0.1:8080", "put web 127.0.0.1:10080",
		// dev already runs edge-1
		"edge-1.yaml && envoy -c edge-1.yaml", "edge-7.yaml && envoy -c edge-7.yaml",
		"bootstrap edge-1 --fleet edge >", "bootstrap edge-7 --fleet edge >",
		"bootstrap edge-1 --fleet edge --pki pki --out edge-1 && envoy -c edge-1/", "bootstrap edge-7 --fleet edge --pki pki --out edge-7 && envoy -c edge-7/",
		"edge-1 --fleet edge --live-metrics >", "edge-7 --fleet edge --live-metrics >",
		"edge-1 --fleet edge --live-metrics --pki pki --out edge-1 && envoy -c edge-1/",
		"edge-7 --fleet edge --live-metrics --pki pki --out edge-7 && envoy -c edge-7/",
		"${fpath[1]}", ".", // a variable of zsh
		// The nodes allow no other authority than the test's.
		"--accept-terms", "--accept-terms --directory-ca root.pem",
		wire.LetsEncryptStaging, r.authority.Directory, "https://ca.example.com/acme/acme/directory", r.authority.Directory,
	)...)
}

// exceptions are the printed commands that need special treatment.
var exceptions = []struct {
	is *regexp.Regexp
	// elsewhere is the reason why this test does not run the command.
	elsewhere string
	// code is the expected exit code. Some commands are printed to show how they fail.
	code int
	// before creates what the command needs but an earlier one has deleted. after undoes what would disturb later
	// commands.
	before, after string
}{
	{is: regexp.MustCompile(`^(helm|kubectl|envoy-control-plane create-keys) `), elsewhere: "it needs a Kubernetes cluster, see internal/test/kubernetes"},
	{
		is:        regexp.MustCompile(`envoy-control-plane dev (follower|kill-leader|add-node|restore)\b`),
		elsewhere: "it needs the data directory of make run, see TestPrintedCommandsOfTutorial",
	},
	{is: regexp.MustCompile(`^sudo |\bssh \S+ sudo envoy-control-plane keys `), elsewhere: "it changes the machine, see deploy/packages"},
	{is: regexp.MustCompile(`ingress check .*--old `), elsewhere: "it needs nginx, see TestIngressComparison in internal/test/gateway"},
	{is: regexp.MustCompile(`\* root ecpctl status`), elsewhere: "it is a line for cron, see TestStatus"},
	{is: regexp.MustCompile(`^ecpctl login\b`), elsewhere: "it needs an identity provider, see TestSingleSignOn"},
	{is: regexp.MustCompile(`recover .*--ignore `), elsewhere: "it needs a fenced node, see TestLostNodesLearnOfATrialRecoveryLate"},
	{is: regexp.MustCompile(`--server https:`), elsewhere: "dev's nodes have no --http-cert, see TestEncryptedREST"},
	{is: regexp.MustCompile(`shop-key\.pem|deploy/examples/https|shop\.example\.com:`), elsewhere: "it needs the rest of its walkthrough, see TestSite"},
	{is: regexp.MustCompile(`(expose|sites create) .*--accept-terms`), elsewhere: "it needs a CA that the nodes trust by default, see TestExpose"},
	{is: regexp.MustCompile(`apply -f deploy/examples/mistakes.yaml`), code: 1},
	{is: regexp.MustCompile(`read-only on`), after: "ecpctl cluster read-only off"},
	{
		is: regexp.MustCompile(`^ecpctl restore .*--yes`),
		// The rollout may have ended by itself.
		after: "ecpctl rollout promote --full --fleet edge 2>said || grep no_rollout said",
	},
	{is: regexp.MustCompile(`cluster drain`), after: "ecpctl cluster undrain node-2"},
	{
		is:     regexp.MustCompile(`cert(ificate)?s revoke --proxy edge-7`), // an Envoy that an earlier command ran
		before: "until ecpctl history --kind proxy_disconnected --limit 0 | grep 'proxy edge-7'; do sleep 0.1; done",
	},
	{is: regexp.MustCompile(`endpoints delete api`), before: "ecpctl endpoints put api 10.0.0.1:80"},
	{is: regexp.MustCompile(`endpoints delete shop`), before: "ecpctl endpoints put shop 10.0.0.1:80"},
	{
		is:     regexp.MustCompile(`rollout (pause|resume|promote|abort|retry)`),
		before: "ecpctl rollback --fleet edge --to 1 --strategy now --wait && ecpctl rollback --fleet edge --to 2 --strategy canary",
		after:  "ecpctl rollback --fleet edge --to 1 --strategy now --wait",
	},
	{is: regexp.MustCompile(`rollout (resume|retry)`), before: "ecpctl rollout pause --fleet edge"},
	{
		is: regexp.MustCompile(`rollout undo`),
		before: "ecpctl rollout undo --fleet edge --dry-run || " +
			"{ ecpctl rollback --fleet edge --to 1 --wait=healthy && ecpctl rollback --fleet edge --to 2 --wait=healthy; }",
	},
	{
		is:     regexp.MustCompile(`certificates (put|renew) .*--wait`), // an earlier rollback may have removed the route
		before: "ecpctl certificates route --fleet edge --apply --wait",
	},
	{ // an earlier restore has removed both
		is:     regexp.MustCompile(`certificates delete shop`),
		before: "ecpctl issuers put trial --accept-terms && ecpctl certificates put shop --names shop.example.com --issuer trial",
	},
	// An earlier restore has removed the secrets and the sources.
	{is: regexp.MustCompile(`sources apply`), before: "bash secrets.sh"},
	{is: regexp.MustCompile(`sources (consul-eu|get|release|delete)`), before: "bash secrets.sh; ecpctl sources apply -f sources/"},
	{is: regexp.MustCompile(`endpoints delete payments`), before: "ecpctl endpoints put payments 10.0.0.9:8080 --instead"},
	{is: regexp.MustCompile(`certificates put all`), elsewhere: "it needs a DNS server, see TestIssuedWildcard"},
	{
		is:     regexp.MustCompile(`issuers get letsencrypt|certificates get shop`),
		before: "ecpctl issuers put letsencrypt --accept-terms --directory-ca root.pem",
	},
	{is: regexp.MustCompile(`certificates get shop`), before: "ecpctl certificates put shop --names shop.example.com --issuer letsencrypt"},
	{is: regexp.MustCompile(`bindings get web-team`), before: "ecpctl bindings put web-team --group web --role viewer --tenant default"},
	{is: regexp.MustCompile(`token get ci`), before: "JWT_SECRET= ecpctl token create --subject ci --role viewer"},
	{
		is:     regexp.MustCompile(`sites (get|probe|delete) app.localhost`),
		before: "ecpctl expose app.localhost 127.0.0.1:10080 --fleet edge --no-tls --bind 127.0.0.1 --http-port 10090",
	},
	{ // it changes an existing site
		is:     regexp.MustCompile(`expose app.localhost --access-log stdout`),
		before: "ecpctl expose app.localhost 127.0.0.1:10080 --fleet edge --no-tls --bind 127.0.0.1 --http-port 10090",
		after:  "ecpctl expose app.localhost --fleet edge --delete",
	},
	{ // it changes an existing site
		is:     regexp.MustCompile(`expose shop\.example\.com --.*health-check`),
		before: "ecpctl expose shop.example.com shop --fleet edge --no-tls --bind 127.0.0.1 --http-port 10090",
		after:  "ecpctl expose shop.example.com --fleet edge --delete",
	},
	{ // TestPrintedCommandsOfRecipes checks the printed site files
		is: regexp.MustCompile(`sites (export|diff|apply) `),
		before: "ecpctl expose file.localhost 127.0.0.1:10080 --fleet edge --no-tls --bind 127.0.0.1 --http-port 10090 && " +
			"ecpctl sites export --fleet edge > sites.yaml",
		after: "ecpctl expose file.localhost --fleet edge --delete",
	},
	{is: regexp.MustCompile(`issuers get home`), before: "ecpctl issuers put home --local home.arpa,lab"},
	{is: regexp.MustCompile(`expose nas\.home\.arpa 10\.`), elsewhere: "it needs its target, see TestLocalCA"},
	{is: regexp.MustCompile(`issuers delete trial`), before: "ecpctl issuers put trial --accept-terms"},
	{is: regexp.MustCompile(`delete tenant acme|tenants delete acme`), before: "ecpctl --tenant acme delete fleet edge"},
	{
		is:     regexp.MustCompile(`--fleet store\b`),
		before: "ln -sfn internal/test/e2e/testdata/k8s k8s; ecpctl apply -R -f k8s/ --fleet store --gateway infra/public",
	},
	{
		is:     regexp.MustCompile(`agents (get|remove) `),
		before: `ecpctl join-tokens create edge-9 --fleet edge --proxy edge-9 | ecp-agent join - --dir "$(mktemp -d -p .)" --envoy "$ENVOY_BIN"`,
	},
	{is: regexp.MustCompile(`agents (un)?drain `), elsewhere: "it needs a running agent, see TestMaintenanceBehindLoadBalancer"},
	{is: regexp.MustCompile(`upgrades start .*--to `), elsewhere: "it needs machines with a second Envoy, see the upgrade tests"},
	{is: regexp.MustCompile(`upgrades (cancel|revert) --fleet|upgrades status .*--wait`), code: 1}, // no_upgrade
	{is: regexp.MustCompile(`join-tokens (get|revoke) edge`), before: "ecpctl join-tokens create edge --fleet edge"},
	{is: regexp.MustCompile(`context (use|get|delete) local`), before: "ecpctl context set local --server http://127.0.0.1:8080"},
	{is: regexp.MustCompile(`delete fleet staging|fleets delete staging`), before: "ecpctl create fleet staging"},
}

// deletes matches the commands to run last.
var deletes = regexp.MustCompile(`ecpctl (--tenant acme )?(delete|\w+ delete|cluster remove) `)

// setup creates the files that printed commands use, a secret, a token, and fourteen revisions of the fleet edge, which
// are stable after a second.
const setup = `
curl -X PUT "${ECP_SERVER%%,*}/api/v1/tenants/default/fleets/edge" -H 'Content-Type: application/json' \
  -d '{"settings": {"strategy": {"steps": [{"proxies": 1}, {"percent": 100}], "bake": "1s"}}}'
mkdir -p edge .config/fish/completions
cp deploy/examples/quickstart/endpoints.yaml .
ecpctl get resources --fleet edge -o yaml > edge/all.yaml
ecpctl get resources --fleet edge --type listener -o yaml > listener.yaml
ecpctl get resources --fleet edge --type cluster -o yaml > clusters.yaml
cat > secret.yaml <<END
"@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
name: token
generic_secret: {secret: {inline_string: abc}}
END
echo 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=' > users
echo 'steps: [{proxies: 1}, {percent: 100}]' > strategy.yaml
echo abc | tee app.key > cloudflare.token
echo 'static_resources: {clusters: [{name: old}]}' > envoy.yaml
echo 'key "acme" { algorithm hmac-sha256; secret "c2VjcmV0"; };' | tee acme.key > password
(umask 077; echo "$JWT_SECRET" | tee jwt > jwt-secret; head -c 32 /dev/urandom | base64 > gossip)
envoy-control-plane ca issue --dir pki --fleet edge --proxy edge-7 --out edge-7
JWT_SECRET= ecpctl token create --subject ci --role viewer
for fleet in staging edge staging edge; do ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem --fleets $fleet; done
ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem
for n in 1 2 3 4 5 6 7 8 9 10 11 12 13; do ecpctl endpoints put shop 10.0.0.$n:80; done
ecpctl create tenant acme
ecpctl --tenant acme create fleet edge
ecpctl create fleet staging
ecpctl apply -f deploy/examples/canary.yaml --fleet edge
for n in 1 2 1 2 1 2 1 2 1 2 1 2; do ecpctl rollback --fleet edge --to $n; done
ecpctl rollback --fleet edge --to 1 --wait
`

// printed is a command in a document or help text.
type printed struct {
	where, text string
	// sentence says that the command is part of a sentence. It may lack required arguments.
	sentence bool
}

var (
	program = regexp.MustCompile(`(^|[\s(])(curl|ecpctl|envoy-control-plane|helm|kubectl) [^\s:]`)
	folder  = regexp.MustCompile(`(^|[\s(])[\w/.-]+/((?:ecpctl|envoy-control-plane) )`)
	fence   = regexp.MustCompile("(?m)^ *```.*$")
	comment = regexp.MustCompile(` +# .*`)
	span    = regexp.MustCompile("`([^`]+)`")
	quoted  = regexp.MustCompile(`"((?:ecpctl|envoy-control-plane) [^"]+)"`)
)

// inGuides returns the commands of all documents in a directory and its subdirectories, except the
// generated ones, which repeat the help texts.
func inGuides(t *testing.T, dir string) (all []printed) {
	t.Helper()
	generated := regexp.MustCompile(`/reference/(ecp-agent|ecpctl|errors|limits|metrics|settings)\.md$`)
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "node_modules" {
			return filepath.SkipDir
		}
		if filepath.Ext(path) == ".md" && !generated.MatchString(path) {
			all = append(all, inMarkdown(t, path)...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// inMarkdown returns the commands of a document, in code blocks and in sentences. In a block with output, commands
// begin with "$ ".
func inMarkdown(t *testing.T, file string) []printed {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var all []printed
	for i, part := range fence.Split(string(text), -1) {
		if i%2 == 1 {
			prompt := ""
			if strings.Contains(part, "\n$ ") {
				prompt = "$ "
			}
			all = append(all, inText(file, prompt, strings.Split(part, "\n"))...)
			continue
		}
		for _, s := range span.FindAllStringSubmatch(part, -1) {
			all = append(all, inSentence(file, s[1])...)
		}
	}
	return all
}

// inSentence returns the command in a quotation from a sentence, if it is one.
func inSentence(where, text string) []printed {
	all := inText(where, "", []string{strings.ReplaceAll(text, "\n", " ")})
	for i := range all {
		all[i].sentence = true
	}
	return all
}

// inText returns the commands in lines of text. A command begins with the prompt and runs one of the programs. It
// can continue on the next lines.
func inText(where, prompt string, lines []string) []printed {
	var all []printed
	for i := 0; i < len(lines); i++ {
		text, ok := strings.CutPrefix(strings.TrimSpace(lines[i]), prompt)
		text = folder.ReplaceAllString(text, "$1$2") // the programs are on the PATH
		if !ok || !program.MatchString(text) || strings.HasPrefix(text, "#") {
			continue
		}
		text = comment.ReplaceAllString(text, "")
		for i+1 < len(lines) && (strings.HasSuffix(text, "\\") || strings.Count(text, "'")%2 == 1) {
			i++
			text += "\n" + lines[i]
		}
		all = append(all, printed{where: where, text: text})
	}
	return all
}

// reader simulates a reader who tries the commands, in a shell in its own folder, with a running cluster.
type reader struct {
	*cluster
	dev *devCluster
	// authority issues the certificates that the commands order. It asks dev's Envoys for its proofs.
	authority *local.Pebble
	// registries are pairs of addresses in the guides and those of real servers.
	registries []string
	dir        string
	env        []string
	// tried has the commands that were run.
	tried map[string]bool
}

// newReader starts the nodes, for a reader who has the ecpctl in the directory tools. Call
// onDefaultPorts first.
func newReader(t *testing.T, tools string) *reader {
	r := &reader{dir: t.TempDir(), tried: map[string]bool{}}
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: 10000})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	r.authority = authority
	dev := exec.Command(filepath.Join(bin, "envoy-control-plane"))
	// A proxy counts as disconnected as soon as its stream ends, and no test may ask Let's Encrypt.
	dev.Env = append(os.Environ(), "PROXY_GRACE=0s", "ACME_DIRECTORIES="+authority.Directory)
	r.dev = runDevAt(t, 0, dev, "--nodes", "5", "--envoys", "2")
	r.cluster = &cluster{t: t}
	for i := range 5 {
		n := &launch.Node{ID: fmt.Sprintf("node-%d", i), Host: "127.0.0.1", Ports: launch.PortsAt(i)}
		r.nodes, r.urls = append(r.nodes, n), append(r.urls, n.URL())
	}
	r.database = regexp.MustCompile(`postgres://\S+`).FindString(r.dev.said.String())
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	cert, key := certificate(t, "edge")
	for link, to := range map[string]string{
		"deploy": filepath.Join(root, "deploy"), ".tools": filepath.Join(root, ".tools"), "edge.pem": cert, "edge-key.pem": key,
		"root.pem": authority.CA, "pki": filepath.Join(r.dev.dir, "pki"), "ecpctl": filepath.Join(tools, "ecpctl"),
		"internal": filepath.Join(root, "internal"),
	} {
		if err := os.Symlink(to, filepath.Join(r.dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	// Two Envoys without this flag cannot run at once.
	if err := os.WriteFile(filepath.Join(r.dir, "envoy"), fmt.Appendf(nil, "#!/bin/sh\nexec %s --use-dynamic-base-id \"$@\"\n", envoy), 0o700); err != nil {
		t.Fatal(err)
	}
	r.env = slices.Concat(dev.Env, []string{
		"HOME=" + r.dir, "PATH=" + r.dir + ":" + bin + ":" + os.Getenv("PATH"), "ECP_SERVER=" + r.servers(),
		"JWT_SECRET=" + strings.Repeat("s", 32), "ENVOY_BIN=" + envoy, "XDG_CONFIG_HOME=" + filepath.Join(r.dir, ".config"),
	})
	r.stoppedNode()
	r.must(setup)
	return r
}

// stoppedNode creates two data directories of stopped nodes, with the same content.
func (r *reader) stoppedNode() {
	r.t.Helper()
	p := freePorts(r.t, 5)
	n, err := launch.StartNode(launch.NodeOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), ID: "node-0", Dir: filepath.Join(r.dir, "stopped"),
		Ports: launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	if err := errors.Join(n.WaitReady(ctx), n.Stop(ctx)); err != nil {
		r.t.Fatal(err)
	}
	for _, name := range []string{"node-0", "node-1"} {
		if err := os.CopyFS(filepath.Join(r.dir, name), os.DirFS(filepath.Join(r.dir, "stopped", "data"))); err != nil {
			r.t.Fatal(err)
		}
	}
}

// shell returns a shell for the given commands. In it, curl fails if the answer is an HTTP error.
func (r *reader) shell(text string) *exec.Cmd {
	// The longest script, setup, runs more than forty commands.
	ctx, cancel := context.WithTimeout(r.t.Context(), 3*testkit.Patience)
	r.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-c", "set -eo pipefail\ncurl() { command curl --fail --silent --show-error \"$@\"; }\n"+text)
	cmd.Dir, cmd.Env = r.dir, r.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its child processes can be killed with it
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

var (
	// helpCommands matches a list of subcommands, under "Available Commands:" or the heading of a group.
	helpCommands = regexp.MustCompile(`(?m)^\w[\w ]* Commands:\n((?:  .+\n)+)`)
	helpExamples = regexp.MustCompile(`(?s)\nExamples:\n(.*?)\n\n`)
)

// inHelp returns the commands in the help texts of a command and all its subcommands.
func (r *reader) inHelp(command string) []printed {
	r.t.Helper()
	out, err := r.shell(command + " --help").Output()
	if err != nil {
		r.t.Fatalf("%s --help: %v", command, err)
	}
	var all []printed
	for _, q := range quoted.FindAllStringSubmatch(string(out), -1) {
		all = append(all, inSentence(command+" --help", q[1])...)
	}
	if m := helpExamples.FindStringSubmatch(string(out)); m != nil {
		all = append(all, inText(command+" --help", "", strings.Split(m[1], "\n"))...)
	}
	var names []string
	for _, m := range helpCommands.FindAllStringSubmatch(string(out), -1) {
		for line := range strings.Lines(m[1]) {
			names = append(names, strings.Fields(line)[0])
		}
	}
	slices.Sort(names) // the examples share a cluster, so their order must not depend on the groups
	for _, name := range names {
		if name != "help" {
			all = append(all, r.inHelp(command+" "+name)...)
		}
	}
	return all
}

// try runs a command. The test fails if the command does.
func (r *reader) try(p printed) {
	r.t.Helper()
	if p.sentence {
		if out, err := r.shell(p.text + " --help").Output(); err == nil && bytes.Contains(out, []byte(p.text)) {
			return // its help shows exactly this text
		}
	}
	text := r.placeholders().Replace(p.text)
	if r.tried[text] {
		return
	}
	code := 0
	for _, x := range exceptions {
		if !x.is.MatchString(p.text) {
			continue
		}
		if x.elsewhere != "" {
			r.t.Logf("not run: %s: %s", p.text, x.elsewhere)
			return
		}
		r.must(x.before)
		defer r.must(x.after)
		code = x.code
	}
	r.tried[text] = true
	if strings.Contains(text, "envoy -c") { // the help repeats the guides' examples without this flag
		r.tried[strings.Replace(text, " --live-metrics", "", 1)] = true
	}
	if startsNodes.MatchString(text) {
		r.tryOnAnotherHost(p, text)
		return
	}
	if works := r.endless(text); works != nil {
		r.interrupt(p, text, (*exec.Cmd).Start, works)
		return
	}
	if strings.HasPrefix(text, "ecpctl status") { // the other commands may have left problems
		text += " || test $? = 3"
	}
	cmd := r.shell(text)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code {
		r.t.Errorf("%s:\n  %s\nrun as\n  %s\nended with %v, want exit code %d:\n%s", p.where, p.text, text, err, code, out)
	}
}

// must runs commands of the test itself. The test fails if they do.
func (r *reader) must(text string) {
	r.t.Helper()
	if out, err := r.shell(text).CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v\n%s", text, err, out)
	}
}

var startsNodes = regexp.MustCompile(`^envoy-control-plane (dev|serve)`)

// tryOnAnotherHost runs a command that starts nodes in a network namespace where their ports are free.
func (r *reader) tryOnAnotherHost(p printed, text string) {
	r.t.Helper()
	host, err := namespace.NewHost()
	if err != nil {
		r.t.Fatal(err)
	}
	defer host.Close()
	probe := "curl http://127.0.0.1:8080/health"
	if strings.Contains(text, "--pki-dir pki") {
		probe = "curl --cacert pki/nodes.crt https://127.0.0.1:8080/health"
	}
	works := func(string) error { return host.Do(r.shell(probe).Run) }
	if strings.HasPrefix(text, "envoy-control-plane dev") {
		works = says("Ctrl-C stops")
	}
	r.interrupt(p, text, func(cmd *exec.Cmd) error {
		// The host has its own data. A .dev in the reader's directory would also hide a missing --pki.
		cmd.Dir = r.t.TempDir()
		for _, name := range []string{"jwt", "gossip", "pki"} {
			if err := os.Symlink(filepath.Join(r.dir, name), filepath.Join(cmd.Dir, name)); err != nil {
				return err
			}
		}
		return host.Do(cmd.Start)
	}, works)
}

// endless returns nil for commands that end by themselves. For a command that runs until it is interrupted, it
// returns a function that checks whether the command works.
func (r *reader) endless(text string) (works func(said string) error) {
	switch {
	case strings.HasPrefix(text, "ecpctl console"):
		return says("Ctrl-C to stop")
	case strings.Contains(text, "envoy -c"):
		return func(string) error { return r.synced("edge-7", r.revision()) }
	case strings.Contains(text, "events") && (strings.Contains(text, "--follow") || strings.Contains(text, "curl -N")):
		followers := func() (n float64) {
			for i := range r.nodes {
				n += r.metric(i, "ecp_event_subscribers")
			}
			return n
		}
		testkit.Eventually(r.t, "the previous event stream has ended", func() error {
			if n := followers(); n > 0 {
				return fmt.Errorf("the nodes have %v subscribers", n)
			}
			return nil
		})
		return func(string) error {
			if followers() == 0 {
				return errors.New("no node has a subscriber")
			}
			return nil
		}
	}
	return nil
}

func says(want string) func(string) error {
	return func(said string) error {
		if !strings.Contains(said, want) {
			return fmt.Errorf("the output does not contain %q", want)
		}
		return nil
	}
}

// interrupt runs a command until it works, then stops it as Ctrl-C would.
func (r *reader) interrupt(p printed, text string, start func(*exec.Cmd) error, works func(said string) error) {
	r.t.Helper()
	file, err := os.Create(filepath.Join(r.t.TempDir(), "said"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer file.Close()
	said := func() string {
		out, _ := os.ReadFile(file.Name()) // the output so far
		return string(out)
	}
	cmd := r.shell(text)
	cmd.Stdout, cmd.Stderr = file, file
	if err := start(cmd); err != nil {
		r.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // only whether it worked before matters
	}()
	for {
		err := works(said())
		if err == nil {
			break
		}
		select {
		case <-ended:
			r.t.Errorf("%s:\n  %s\nrun as\n  %s\nended before it worked (%v): %v\n%s", p.where, p.text, text, err, cmd.ProcessState, said())
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) // the command may already have ended
	<-ended
	removeDevPostgres(r.t, said())
}

func (r *reader) revision() uint64 {
	var fleet struct{ Revision uint64 }
	r.get("/api/v1/tenants/default/fleets/edge", &fleet)
	return fleet.Revision
}

func (r *reader) clusterID() string {
	var answer struct{ ID string }
	r.get("/api/v1/cluster", &answer)
	return answer.ID
}

func (r *reader) get(path string, into any) {
	r.t.Helper()
	testkit.Eventually(r.t, "GET "+path, func() error { return get(r.urls[0]+path, into) })
}

var eventID = regexp.MustCompile(`(?m)^id: ?(\S+)`)

// lastEvent returns the id of an event, with which a client can resume a stream.
func (r *reader) lastEvent() string {
	r.t.Helper()
	resp, err := http.Get(r.urls[0] + "/api/v1/tenants/default/events?since=0")
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	var text []byte
	for b := make([]byte, 4096); ; {
		n, err := resp.Body.Read(b)
		text = append(text, b[:n]...)
		if m := eventID.FindSubmatch(text); m != nil {
			return string(m[1])
		}
		if err != nil {
			r.t.Fatalf("no event has an id: %v\n%s", err, text)
		}
	}
}
