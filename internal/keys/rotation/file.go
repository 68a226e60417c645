package rotation

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
)

// kind is one of the five keys that all nodes share.
type kind struct {
	name string
	// file lists the accepted keys. Its first one signs, unless there is a keyFile.
	file string
	// ca and keyFile are a CA's name in package pki and the file with its private key.
	ca, keyFile string
}

// kinds is in the order in which files are written. The node CA is first, so that a node refuses
// invitations before it has any other new key.
var kinds = []kind{
	{wire.KeyNodeCA, "nodes.crt", pki.Nodes, "nodes.key"},
	{wire.KeyProxyCA, "proxies.crt", pki.Proxies, "proxies.key"},
	{name: wire.KeyJWT, file: "jwt-secret"},
	{name: wire.KeyGossip, file: "gossip-key"},
	{name: wire.KeySecrets, file: "secrets-key"},
}

const (
	fileFormat   = "envoy-control-plane keys 1"
	maxFileBytes = 64 << 10
)

// File is the output of "keys new".
type File struct {
	Format  string `json:"format"`
	Cluster string `json:"cluster"`
	// Files has the content of each key file after the rotation.
	Files map[string]string `json:"files"`

	ids    map[string]string // by kind
	nodeCA *x509.Certificate
}

// New returns an encoded File with keys that succeed the given CAs.
func New(clusterID string, current *pki.CAs) ([]byte, error) {
	f := File{Format: fileFormat, Cluster: clusterID, Files: map[string]string{}}
	// Start times order the CAs, so they must increase even if this machine's clock is behind.
	var after time.Time
	for _, c := range append(certificates(current.NodeBundle), certificates(current.ProxyBundle)...) {
		if c.NotBefore.After(after) {
			after = c.NotBefore
		}
	}
	for _, k := range kinds {
		if k.ca == "" {
			key := make([]byte, keyring.KeyBytes)
			_, _ = rand.Read(key) // never fails
			f.Files[k.file] = base64.StdEncoding.EncodeToString(key) + "\n"
			continue
		}
		pair, err := pki.NewCA(k.ca, current.Proxies.TrustDomain(), after)
		if err != nil {
			return nil, fmt.Errorf("create the CA for %s: %w", k.ca, err)
		}
		f.Files[k.file], f.Files[k.keyFile] = string(pair.Certificate), string(pair.Key)
	}
	raw, err := json.MarshalIndent(f, "", "  ")
	return append(raw, '\n'), err
}

// Read parses and checks a File. Its errors never quote the input.
func Read(r io.Reader) (*File, error) {
	raw, err := io.ReadAll(io.LimitReader(r, maxFileBytes))
	if err != nil {
		return nil, err
	}
	f := &File{ids: map[string]string{}}
	switch raw = bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("\ufeff"))); {
	case len(raw) == 0:
		return nil, errors.New("it is empty")
	case bytes.HasPrefix(raw, []byte("\xff\xfe")):
		return nil, errors.New("it is encoded as UTF-16; save it as UTF-8")
	case json.Unmarshal(raw, f) != nil || f.Format != fileFormat:
		return nil, errors.New("it is not the complete output of `envoy-control-plane keys new`")
	}
	for _, k := range kinds {
		entries := k.entries([]byte(f.Files[k.file]))
		if len(entries) != 1 || entries[0].text != f.Files[k.file] || !f.usable(k) {
			return nil, fmt.Errorf("its %s is corrupt; copy the file again", k.name)
		}
		f.ids[k.name] = entries[0].id
	}
	f.nodeCA = certificates([]byte(f.Files[kinds[0].file]))[0]
	return f, nil
}

// usable reports whether a node could start with the new key of a kind.
func (f *File) usable(k kind) bool {
	if k.ca != "" {
		_, err := pki.ParseCA(k.ca, []byte(f.Files[k.file]), []byte(f.Files[k.keyFile]))
		return err == nil
	}
	_, err := keyring.Parse([]byte(f.Files[k.file])) // all three keys have this form
	return err == nil
}
