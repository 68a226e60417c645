package site

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

const passwordRemedy = `Create the passwords with htpasswd, and name that file in the key "basic-auth". ` +
	`To have them generated, run the command in a terminal, or with -o json and keep its output out of the log.`

// mayLogPasswords reports whether the file names users, and their new passwords could end up in a job's log.
func (r *setRun) mayLogPasswords() bool {
	if r.Output == "json" || r.PrintsToScreen() {
		return false
	}
	return slices.ContainsFunc(r.file.Set.Sites, func(entry wire.SiteEntry) bool { return len(entry.BasicAuthUser) > 0 })
}

// describeLoggedPasswords names the first user of a dry run whose generated password could end up in a
// log, or returns "".
func (r *setRun) describeLoggedPasswords(tried *wire.SitesChanged) string {
	if !r.mayLogPasswords() {
		return ""
	}
	listed := map[string][]string{}
	for _, entry := range r.file.Set.Sites {
		host, _ := site.ParseHost(entry.Host) // the node has accepted it
		listed[host] = entry.BasicAuthUser
	}
	for _, o := range tried.Sites {
		if o.Spec == nil || len(listed[o.Host]) == 0 { // an htpasswd file has its own passwords
			continue
		}
		for _, user := range o.Spec.BasicAuthUser {
			if o.Previous == nil || !slices.Contains(o.Previous.BasicAuthUser, user) {
				return cli.Clean(fmt.Sprintf("the new user %s of %s needs a generated password, "+
					"which is printed only in a terminal or with -o json", user, o.Host))
			}
		}
	}
	return ""
}
