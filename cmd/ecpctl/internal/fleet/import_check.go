package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/proxy"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// checkImport fails if Envoy would reject the result of an import for a reason that the validation
// of the fleet's resources misses or cannot explain. Without --bootstrap, errors in the bootstrap's
// own settings are only notices, because the import does not use these settings.
func checkImport(ctx context.Context, env *cli.Env, c *client.Client, fleet string, files []manifest.Document, m *moving) error {
	var fatal, inBootstrap []wire.FieldError
	for _, p := range m.found.Problems {
		if e := proxy.LocateProblem(files[p.File], m.found, p); p.Resource == "" {
			inBootstrap = append(inBootstrap, e)
		} else {
			fatal = append(fatal, e)
		}
	}
	if retained := m.found.Retained(); retained != nil && fleet != "" && len(m.found.Problems) == 0 {
		invalid, err := validateBootstrap(ctx, c, fleet, retained)
		if err != nil {
			return err
		}
		inBootstrap = manifest.Relocate(invalid, files[m.found.BootstrapFile].Origin.Locate)
	}
	if m.out == "" {
		env.Advise(inBootstrap)
	} else {
		fatal = append(fatal, inBootstrap...)
	}
	return proxy.ListErrors("nothing was imported, because Envoy would reject the result; fix the input and import it again", fatal)
}

// checkFailsClosed refuses a conversion from v2 that may switch off authorization. Only the user knows
// which API a server implements.
func checkFailsClosed(found *envoyfile.Imported) error {
	if len(found.FailOpen) == 0 {
		return nil
	}
	err := fmt.Errorf("nothing was imported, because ext_authz would allow every request if server %q implements only the v2 API",
		found.FailOpen[0])
	return cli.WithHint(err, `Once the server implements v3, set "transport_api_version: V3" in its filter. `+
		"To deny requests while the server fails, remove failure_mode_allow.")
}

// validateBootstrap returns the validation errors in a bootstrap. ecpctl does not link Envoy's
// message definitions, so it sends the bootstrap to the nodes in a dry run, wrapped in a resource
// that can hold any message.
func validateBootstrap(ctx context.Context, c *client.Client, fleet string, b map[string]any) ([]wire.FieldError, error) {
	b["@type"] = "type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap"
	raw, err := json.Marshal(map[string]any{"@type": envoyfile.TypeExtension, "name": "bootstrap", "typed_config": b})
	if err != nil {
		return nil, err
	}
	_, err = c.Change(ctx, fleet, wire.ChangeSet{Upsert: []json.RawMessage{raw}}, client.ChangeOptions{DryRun: true})
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok || refusal.Status >= http.StatusTooManyRequests ||
		refusal.Code == wire.CodeUnauthenticated || refusal.Code == wire.CodeForbidden {
		return nil, err
	}
	// Nodes validate the message first. Later refusals, such as for a missing fleet, do not concern
	// the bootstrap, and neither does the rule against inline secrets.
	var invalid []wire.FieldError
	for _, e := range refusal.Errors {
		if path, ok := strings.CutPrefix(e.Path, "upsert[0].typed_config."); ok && e.Code != wire.CodeInlineSecret {
			e.Path = path
			invalid = append(invalid, e)
		}
	}
	return invalid, nil
}

// checkWritable returns the reason why a file cannot be created or replaced, or nil.
func checkWritable(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return errors.New("is a directory")
	}
	probe, err := os.CreateTemp(filepath.Dir(path), ".ecpctl")
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err // without the name of the probe
	} else if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}
