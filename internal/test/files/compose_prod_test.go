package files_test

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const composeProd = "compose/docker-compose.prod.yml"

// prodService has the fields of a production service that the tests check.
type prodService struct {
	composeService
	Networks networks `json:"networks"`
	Secrets  []string `json:"secrets"`
	Restart  string   `json:"restart"`
	Deploy   struct {
		UpdateConfig map[string]any `json:"update_config"`
		Resources    struct {
			Limits map[string]string `json:"limits"`
		} `json:"resources"`
	} `json:"deploy"`
}

// networks maps the names of a service's networks to its fixed address there, if
// it has one.
type networks map[string]string

func (n *networks) UnmarshalJSON(raw []byte) error {
	*n = networks{}
	var names []string
	if json.Unmarshal(raw, &names) == nil {
		for _, name := range names {
			(*n)[name] = ""
		}
		return nil
	}
	var settings map[string]struct {
		Address string `json:"ipv4_address"`
	}
	if err := json.Unmarshal(raw, &settings); err != nil {
		return err
	}
	for name, s := range settings {
		(*n)[name] = s.Address
	}
	return nil
}

type prod struct {
	Services map[string]prodService `json:"services"`
	Volumes  map[string]any         `json:"volumes"`
	Networks map[string]struct {
		IPAM struct {
			Config []struct {
				Subnet string `json:"subnet"`
			} `json:"config"`
		} `json:"ipam"`
	} `json:"networks"`
	Secrets map[string]struct {
		File string `json:"file"`
	} `json:"secrets"`
}

var interpolation = regexp.MustCompile(`\$\{([A-Z_]+)(?::?[-?]([^}]*))?\}|\$\$`)

// readProd reads the file as compose does, with the variables of the example.
func readProd(t *testing.T) (prod, map[string]string) {
	t.Helper()
	variables := environment(t, "compose/prod.env.example")
	for name, value := range variables {
		if value == "" && strings.HasSuffix(name, "PASSWORD") {
			variables[name] = "of-the-test"
		}
	}
	raw, err := os.ReadFile(composeProd)
	if err != nil {
		t.Fatal(err)
	}
	text := interpolation.ReplaceAllStringFunc(string(raw), func(found string) string {
		if found == "$$" {
			return "$"
		}
		m := interpolation.FindStringSubmatch(found)
		value, ok := variables[m[1]]
		if !ok {
			t.Errorf("the example does not name %s", m[1])
		}
		if value == "" && !strings.Contains(found, "?") {
			value = m[2]
		}
		return value
	})
	var p prod
	if err := yaml.Unmarshal([]byte(text), &p); err != nil {
		t.Fatal(err)
	}
	return p, variables
}

// TestProdNodesFitTheBinary: a node accepts the settings of each node.
func TestProdNodesFitTheBinary(t *testing.T) {
	p, _ := readProd(t)
	nodes := 0
	for name, s := range p.Services {
		if !slices.Contains(s.Command, "serve") {
			continue
		}
		nodes++
		env := s.Environment
		checkNode(t, s.Command, env)
		if env["NODE_ID"] != name || env["ADVERTISE_ADDR"] != name || !slices.Contains(strings.Split(env["INITIAL_MEMBERS"], ","), name) {
			t.Errorf("%s: %v", name, env)
		}
		if s.Deploy.UpdateConfig["parallelism"] != float64(1) || s.Deploy.UpdateConfig["order"] != "stop-first" {
			t.Errorf("%s has the update policy %v: two processes would share a volume", name, s.Deploy.UpdateConfig)
		}
	}
	if nodes != 3 {
		t.Errorf("%d nodes, want 3", nodes)
	}
}

// TestProdArchivesNoWAL: nothing would prune the archive. The replica counts too, since it may be promoted.
func TestProdArchivesNoWAL(t *testing.T) {
	p, _ := readProd(t)
	for _, name := range []string{"postgres-primary", "postgres-replica"} {
		if command := p.Services[name].Command; !slices.Contains(command, "archive_mode=off") {
			t.Errorf("%s archives its WAL: %v", name, command)
		}
		// Even without an archive, the timeout starts a 16 MiB segment, which an offline replica's slot retains.
		if command := p.Services[name].Command; !slices.Contains(command, "archive_timeout=0") {
			t.Errorf("%s starts a WAL segment every minute: %v", name, command)
		}
	}
}

// TestProdRefersToWhatIsThere: every service, volume, network, secret and file
// that is referenced exists.
func TestProdRefersToWhatIsThere(t *testing.T) {
	p, variables := readProd(t)
	for name, s := range p.Services {
		if tag := regexp.MustCompile(`:[^/:]+$`).FindString(s.Image); tag == "" || tag == ":latest" {
			t.Errorf("%s: image %q has no fixed version", name, s.Image)
		}
		if s.Restart == "" || s.Deploy.Resources.Limits["cpus"] == "" || s.Deploy.Resources.Limits["memory"] == "" || len(s.Networks) == 0 {
			t.Errorf("%s lacks a restart policy, limits or a network", name)
		}
		for n := range s.Networks {
			if _, ok := p.Networks[n]; !ok {
				t.Errorf("%s: no network %s", name, n)
			}
		}
		for _, n := range s.Secrets {
			if _, ok := p.Secrets[n]; !ok {
				t.Errorf("%s: no secret %s", name, n)
			}
		}
		for _, v := range s.Volumes {
			source, _, _ := strings.Cut(v, ":")
			switch {
			case strings.HasPrefix(source, "."):
				if _, err := os.Stat(filepath.Join("compose", source)); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			case strings.HasPrefix(source, "/"):
				if source != variables["TLS_DIR"] && source != variables["SECRETS_DIR"]+"/certificates" {
					t.Errorf("%s mounts %s of the host", name, source)
				}
			default:
				if _, ok := p.Volumes[source]; !ok {
					t.Errorf("%s: no volume %s", name, source)
				}
			}
		}
	}
	targets, err := os.ReadFile("monitoring/prometheus/static.yml")
	if err != nil {
		t.Fatal(err)
	}
	nginx, err := os.ReadFile("nginx/nginx.conf")
	if err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string][]byte{"static.yml": targets, "nginx.conf": nginx} {
		for _, m := range regexp.MustCompile(`\b([a-z]+-[a-z0-9]+|alertmanager):(8080|9090|9093|9187|18000)\b`).FindAllSubmatch(text, -1) {
			if _, ok := p.Services[string(m[1])]; !ok {
				t.Errorf("%s names %s, which is not a service", file, m[1])
			}
		}
	}
}

// TestProdNodesKeepTheirAddresses: nginx looks up the nodes' names only when it
// starts. Without a fixed address, a recreated node would get another one.
func TestProdNodesKeepTheirAddresses(t *testing.T) {
	p, _ := readProd(t)
	taken := map[netip.Addr]string{}
	for name, s := range p.Services {
		if !slices.Contains(s.Command, "serve") {
			continue
		}
		for network := range p.Services["nginx"].Networks {
			config := p.Networks[network].IPAM.Config
			if len(config) != 1 {
				t.Fatalf("%s has no subnet", network)
			}
			subnet, err := netip.ParsePrefix(config[0].Subnet)
			if err != nil {
				t.Fatal(err)
			}
			address, err := netip.ParseAddr(s.Networks[network])
			if err != nil || !subnet.Contains(address) || taken[address] != "" {
				t.Errorf("%s has the address %q in %s of %s (%v), which %q has too", name, s.Networks[network], network, subnet, err, taken[address])
			}
			taken[address] = name
		}
	}
	if len(taken) != 6 {
		t.Errorf("%d addresses, want two for each of the three nodes", len(taken))
	}
}
