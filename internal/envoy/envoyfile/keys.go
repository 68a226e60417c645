package envoyfile

import (
	"encoding/json"
	"fmt"
	"slices"
)

// storeKeys makes secrets of the certificates whose keys stand in a resource, or would stand there if the dump did not
// hide them. The secrets have the name of the resource.
func (i *Importer) storeKeys(in message) {
	visit("", map[string]any(in.body), func(_ string, o object) {
		rows, _ := o.field("tls_certificates").([]any)
		// Envoy takes certificates and names of secrets only one at a time.
		if len(rows) == 0 || slices.ContainsFunc(rows, func(row any) bool { return !keyInside(row) }) {
			return
		}
		var names []any
		for _, row := range rows {
			name := i.freeSecret(nameOf(in.body))
			certificate, _ := row.(map[string]any)
			secret := object{"@type": TypeSecret, "name": name, "tls_certificate": certificate}
			i.known[keyOf(TypeSecret, name)] = true
			i.all = append(i.all, message{secret, in.file})
			names = append(names, map[string]any{"name": name, "sds_config": fromADS()})
		}
		o.remove("tls_certificates")
		o["tls_certificate_sds_secret_configs"] = names
	})
}

// keyInside reports whether a certificate has its key in the file itself, or hidden by a dump.
func keyInside(row any) bool {
	certificate, ok := row.(map[string]any)
	key := object(certificate).object("private_key")
	return ok && (key.field("inline_string") != nil || key.field("inline_bytes") != nil || redacted(certificate))
}

// freeSecret returns a name that no secret has yet.
func (i *Importer) freeSecret(name string) string {
	free := name
	for n := 2; i.known[keyOf(TypeSecret, free)]; n++ {
		free = fmt.Sprintf("%s-%d", name, n)
	}
	return free
}

// avoidTaken gives a secret another name if other fleets use one with its name and another content.
func (i *Importer) avoidTaken(fleet []message) error {
	renamed := map[string]string{}
	for _, m := range fleet {
		if m.body.text("@type") != TypeSecret || i.options.Taken == nil {
			continue
		}
		name := m.body.text("name")
		for {
			raw, err := json.Marshal(m.body)
			if err != nil {
				return err
			}
			now := m.body.text("name")
			if taken, err := i.options.Taken(now, raw); err != nil {
				return err
			} else if !taken {
				break
			}
			i.known[keyOf(TypeSecret, now)] = true
			renamed[name] = i.freeSecret(name)
			m.body["name"] = renamed[name]
		}
		if now := renamed[name]; now != "" {
			i.remark("another fleet already uses a secret named %q, so the imported secret is renamed to %q", name, now)
		}
	}
	for _, m := range fleet {
		visit("", map[string]any(m.body), func(_ string, o object) {
			if now := renamed[o.text("name")]; now != "" && o.object("sds_config").field("ads") != nil {
				o["name"] = now
			}
		})
	}
	return nil
}
