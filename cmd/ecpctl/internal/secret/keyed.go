package secret

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// keyedPlan makes a plan of the arguments of --from-file. As in kubectl, the key defaults to the name
// of the file.
func keyedPlan(name string, sources []string) (*change.Plan, error) {
	values, clients := map[string][]byte{}, map[string]string{}
	for _, source := range sources {
		key, path, named := strings.Cut(source, "=")
		if !named {
			key, path = filepath.Base(source), source
		}
		switch {
		case !credentials.IsKeyName(key):
			return nil, cli.Misuse("--from-file %s: use KEY=FILE, where KEY consists of letters, digits, '-', '_' and '.'", source)
		case values[key] != nil:
			return nil, cli.Misuse("--from-file has the key %s twice", key)
		}
		value, err := inputfile.Read(path)
		if err != nil {
			return nil, err
		}
		if err := checkValue(key, value, clients); err != nil {
			return nil, fmt.Errorf("%s: %w; nothing was stored", path, err)
		}
		values[key] = value
	}
	doc := manifest.Document{Raw: credentials.Secret(name, values), Origin: manifest.Generated("secret " + name)}
	return &change.Plan{Secrets: []manifest.Live{{Name: name, Document: doc}}}, nil
}

// checkValue refuses what proxies would not get. keys holds the key of each earlier value.
func checkValue(key string, file []byte, keys map[string]string) error {
	if key == credentials.PasswordsKey {
		users, err := credentials.ParseUsers(file)
		if err == nil && len(users) == 0 {
			return errors.New("the file has no users; add one with `htpasswd -s`")
		}
		return err
	}
	value, err := credentials.APIKey(file)
	switch {
	case err != nil:
		return fmt.Errorf("%w (for passwords, use the key %s)", err, credentials.PasswordsKey)
	case keys[value] != "":
		return fmt.Errorf("the keys %s and %s have the same value", keys[value], key)
	}
	keys[value] = key
	return nil
}
