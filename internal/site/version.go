package site

import (
	"maps"
	"slices"
)

// Parts names what a site's settings are read from, without the Gateway and the certificates. Other
// sites share those, and they change on their own.
type Parts struct {
	// Documents has the sorted IDs of the site's own documents. It is empty if the site does not exist.
	Documents []string
	// Secrets has the names of the credentials that the site has stored, and uses.
	Secrets []string
}

// PartsOf returns the parts of a site in a fleet. It records the documents that [Read] looks up, so it
// covers every option, and its cost does not depend on the number of sites.
func PartsOf(host, fleet string, documents Lookup) (parts Parts) {
	read := map[string]bool{}
	recording := func(id string) []byte {
		read[id] = true
		return documents(id)
	}
	if Read(host, recording, false) == nil {
		return parts
	}
	s := site{host: host, Lookup: documents}
	for _, id := range slices.Sorted(maps.Keys(read)) {
		if s.own(id) != nil {
			parts.Documents = append(parts.Documents, id)
		}
	}
	if name := UsersSecret(host, fleet, documents); name != "" {
		parts.Secrets = append(parts.Secrets, name)
	}
	clientSecret := get[string](s.decode(s.id(security)), "spec", "oidc", "clientSecret", "name")
	if clientSecret == s.secretName("oidc", fleet) {
		parts.Secrets = append(parts.Secrets, clientSecret)
	}
	return parts
}
