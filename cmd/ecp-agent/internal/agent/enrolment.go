//go:build linux

package agent

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const enrolmentFile = "enrolment.json"

// Enrolment is the content of enrolment.json. Like State, it must stay readable by later versions.
type Enrolment struct {
	Identity agentapi.Identity `json:"identity"`
	Cluster  agentapi.Cluster  `json:"cluster"`
	// Addresses are those of the join token. They may be the only ones that the machine can reach.
	Addresses []string `json:"addresses"`
	// TokenSHA256 recognizes a repeated join with the same token.
	TokenSHA256 string `json:"token_sha256,omitempty"`
	// Machine is the machine that joined.
	Machine Machine `json:"machine,omitzero"`
	// Moved is set once a repeated join has replaced Machine with a different one.
	Moved bool `json:"moved,omitempty"`
}

// Machine tells a machine from its clones, which have the same key.
type Machine struct {
	Hostname string `json:"hostname"`
	// ID is the content of /etc/machine-id.
	ID string `json:"id,omitempty"`
	// Hardware is the SMBIOS UUID, which a hypervisor changes even if a clone's disk is identical.
	Hardware string `json:"hardware,omitempty"`
}

// ThisMachine describes the local machine.
func ThisMachine() Machine {
	hostname, _ := os.Hostname()            // Without one, the nodes ask for an ID.
	id, _ := os.ReadFile("/etc/machine-id") // Without one, clones go unnoticed.
	// Only root can read the UUID, and not every machine has one.
	hardware, _ := os.ReadFile("/sys/class/dmi/id/product_uuid")
	return Machine{Hostname: hostname, ID: strings.TrimSpace(string(id)), Hardware: strings.TrimSpace(string(hardware))}
}

// MayBeClone reports whether this machine differs in any way from the one that joined. That is too
// little evidence to refuse a command, but another machine may then depend on the same enrolment.
func (e Enrolment) MayBeClone() bool {
	differs := func(recorded, current string) bool { return recorded != "" && recorded != current }
	was, now := e.Machine, ThisMachine()
	changed := differs(was.Hostname, now.Hostname) || differs(was.ID, now.ID) || differs(was.Hardware, now.Hardware)
	return changed || e.Moved
}

// CheckClone returns an error if another machine made the enrolment. Both the hostname and the
// machine ID must differ, because machines are renamed, and some get a new ID at every boot.
func (e Enrolment) CheckClone() error {
	if now := ThisMachine(); e.Machine.ID == "" || e.Machine.ID == now.ID || e.Machine.Hostname == now.Hostname {
		return nil
	}
	return fmt.Errorf(`this machine is a clone of %s and has its identity, proxy %s. Run "ecp-agent leave" here, `+
		`which does not affect the original, and then join`, e.Machine.Hostname, e.Identity.ID)
}

// LoadEnrolment reads the enrolment. The error wraps fs.ErrNotExist if the machine has not joined.
func LoadEnrolment(layout config.Layout) (e Enrolment, err error) {
	err = readJSON(layout.Private(enrolmentFile), &e)
	return e, err
}

// Client returns a client that authenticates as this machine.
func (e Enrolment) Client(layout config.Layout) (*agentapi.Client, error) {
	key, err := loadKey(layout)
	if err != nil {
		return nil, err
	}
	return agentapi.NewClient(agentapi.Config{Key: key, Addresses: e.Addresses, Cluster: e.Cluster})
}

// loadIdentity loads the enrolment and the key. Envoy needs neither until its certificate expires,
// so if they are unusable, the agent runs it with the identity and the addresses in the state.
func (a *Agent) loadIdentity() (err error) {
	if a.enrolment, err = LoadEnrolment(a.layout); err != nil {
		a.enrolment = Enrolment{Identity: a.state.Certificate.Identity, Addresses: slices.Sorted(maps.Keys(a.state.Resolved))}
		a.noClient = fmt.Errorf(`%w; run "ecp-agent join" with a new token`, err)
	} else {
		a.client, a.noClient = a.enrolment.Client(a.layout)
	}
	if a.enrolment.Identity.ID == "" {
		return a.noClient
	}
	a.report("identify this machine", a.enrolment.CheckClone())
	return nil
}

// Trusts reports whether a token belongs to the cluster of the enrolment.
func (e Enrolment) Trusts(token agentapi.Token) bool {
	return slices.ContainsFunc(e.caKeyHashes(), func(hash []byte) bool { return slices.Equal(hash, token.Pin) })
}

func (e Enrolment) caKeyHashes() (hashes [][]byte) {
	for block, rest := pem.Decode([]byte(e.Cluster.CA)); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil {
			hashes = append(hashes, agentapi.KeyHash(ca))
		}
	}
	return hashes
}

// nodes returns every known xDS address.
func (e Enrolment) nodes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Addresses, e.Cluster.Nodes))))
}

// IdentityKey returns the machine's key, and creates it if necessary. The key is on disk before any
// node learns of it, so an attempt to join can always be repeated as the same machine.
func IdentityKey(layout config.Layout) (crypto.Signer, error) {
	if key, err := loadKey(layout); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key, encoded, err := newKey()
	if err != nil {
		return nil, err
	}
	return key, layout.WritePrivate(config.KeyFile, encoded)
}

func loadKey(layout config.Layout) (crypto.Signer, error) {
	const remedy = `join again with a token from "ecpctl join-tokens create --proxy ID"`
	text, err := os.ReadFile(layout.Private(config.KeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; %s", err, remedy)
	} else if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(text); block != nil {
		key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, fmt.Errorf("%s is corrupt; delete it, and %s", layout.Private(config.KeyFile), remedy)
}

// newKey returns a key and its PEM encoding.
func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// Enrol stores a new enrolment with everything that Envoy needs to start, and returns the nodes'
// view of the fleet. spec replaces a usable stored one only if no Envoy is running, and its binary
// only if replaceBinary is set.
func (a *Agent) Enrol(ctx context.Context, e Enrolment, spec Spec, replaceBinary bool) (*agentapi.SyncResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := writeJSON(a.layout, enrolmentFile, e); err != nil {
		return nil, err
	}
	a.enrolment = e
	var err error
	if a.client, err = e.Client(a.layout); err != nil {
		return nil, err
	}
	if err := a.adopt(ctx); err != nil {
		return nil, err
	}
	err = a.update(func(s *State) {
		if !replaceBinary && a.hasBinary(s.Spec) {
			spec.Binary, spec.Version = s.Spec.Binary, s.Spec.Version
		}
		if len(s.Instances) == 0 || !a.hasBinary(s.Spec) {
			s.Spec = spec
		}
	})
	if err != nil {
		return nil, err
	}
	a.pruneBinaries()
	a.resolveNodes(ctx)
	_ = a.layout.Reserve() // The running agent retries.
	fleet, err := a.syncNow(ctx)
	if err == nil && !a.config.NoCache {
		_, _ = a.snapshots().Update(ctx, fleet.Snapshot, a.client.Snapshot) // The running agent retries.
	}
	return fleet, err
}
