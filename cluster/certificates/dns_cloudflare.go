package certificates

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// cloudflareZone is a zone in Cloudflare's API.
type cloudflareZone struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Status string `json:"status"`
	Type   string `json:"type"`
}

// obstacle returns why a CA would not see the zone's records, or "".
func (z cloudflareZone) obstacle() string {
	switch {
	case z.Type == "partial" || z.Type == "internal":
		return "is of type " + z.Type + ", so Cloudflare does not serve its public DNS"
	case slices.Contains([]string{"initializing", "pending", "moved", "deleted", "deactivated"}, z.Status):
		return "is " + z.Status + ", not active: set the domain's name servers to those in Cloudflare's dashboard"
	}
	return ""
}

// cloudflareRecord is a DNS record in Cloudflare's API. Its name has no final dot.
type cloudflareRecord struct {
	ID      string `json:"id,omitempty"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
}

// is reports whether the record is the same as another one. Cloudflare returns the content of a TXT
// record with or without quotes.
func (r cloudflareRecord) is(other cloudflareRecord) bool {
	sameContent := strings.Trim(r.Content, `"`) == strings.Trim(other.Content, `"`)
	return r.Type == other.Type && strings.EqualFold(r.Name, other.Name) && sameContent
}

// cloudflare writes challenge records through Cloudflare's API. It lives for one attempt, so its
// caches cannot become stale. It is not safe for concurrent use.
type cloudflare struct {
	api *cloudflareAPI
	// zone is the issuer's zone, or "" if the zone of each record is looked up.
	zone string
	// zones are the results of the lookups by name, including the empty ones.
	zones map[string][]cloudflareZone
	// created are the IDs of the records that this attempt has added.
	created map[cloudflareRecord]string
}

func newCloudflare(transport http.RoundTripper, token, zone string) *cloudflare {
	return &cloudflare{
		api:     newCloudflareAPI(transport, token),
		zone:    zone,
		zones:   map[string][]cloudflareZone{},
		created: map[cloudflareRecord]string{},
	}
}

// write adds or removes a record. Both are idempotent, because a previous leader may have done either.
func (c *cloudflare) write(ctx context.Context, r record, there bool) error {
	name := strings.ToLower(strings.TrimSuffix(r.name, "."))
	zoneID, err := c.zoneID(ctx, name)
	if err != nil {
		return err
	}
	path := "/zones/" + url.PathEscape(zoneID) + "/dns_records"
	txt := cloudflareRecord{Type: "TXT", Name: name, Content: `"` + r.value + `"`, TTL: recordLife}
	action, change := "remove", c.remove
	if there {
		action, change = "add", c.add
	}
	if err := change(ctx, path, txt); err != nil {
		return fmt.Errorf("cannot %s the record %s: %w%s", action, name, err, cloudflareAdvice(err, "Zone > DNS > Edit"))
	}
	return nil
}

func (c *cloudflare) add(ctx context.Context, path string, txt cloudflareRecord) error {
	var created cloudflareRecord
	_, err := c.api.call(ctx, http.MethodPost, path, txt, &created)
	if e, ok := errors.AsType[*cloudflareError](err); ok && e.has(cloudflareRecordExists, cloudflareIdenticalRecord) {
		return nil
	}
	if err == nil && created.ID != "" {
		c.created[txt] = created.ID
	}
	return err
}

func (c *cloudflare) remove(ctx context.Context, path string, txt cloudflareRecord) error {
	ids, err := c.idsOf(ctx, path, txt)
	if err != nil {
		return err
	}
	for _, id := range ids {
		_, err := c.api.call(ctx, http.MethodDelete, path+"/"+url.PathEscape(id), nil, nil)
		if e, ok := errors.AsType[*cloudflareError](err); ok && e.has(cloudflareNoRecord) {
			continue
		}
		if err != nil {
			return err
		}
	}
	delete(c.created, txt)
	return nil
}

// idsOf returns the IDs under which a record is stored. Other values at the same name belong to
// other orders, or to other ACME clients.
func (c *cloudflare) idsOf(ctx context.Context, path string, txt cloudflareRecord) ([]string, error) {
	if id, ok := c.created[txt]; ok {
		return []string{id}, nil
	}
	found, err := listCloudflare[cloudflareRecord](ctx, c.api, path, url.Values{"type": {txt.Type}, "name": {txt.Name}})
	var ids []string
	for _, r := range found {
		if r.is(txt) {
			ids = append(ids, r.ID)
		}
	}
	return ids, err
}

// zoneID returns the ID of the closest active zone that contains a name. It asks Cloudflare, because
// with split-horizon DNS, a SOA query would find an internal zone that Cloudflare does not have.
func (c *cloudflare) zoneID(ctx context.Context, name string) (string, error) {
	candidates := enclosingDomains(name)
	if c.zone != "" {
		if !dns.IsSubDomain(c.zone, name) {
			return "", fmt.Errorf("the challenge record %s is outside the issuer's zone %s (--dns-zone)", name, c.zone)
		}
		candidates = []string{c.zone}
	}
	var reason error
	for _, candidate := range candidates {
		zones, err := c.zonesNamed(ctx, candidate)
		if err != nil {
			reason = fmt.Errorf("cannot look up the zone of %s: %w%s", name, err, cloudflareAdvice(err, "Zone > Zone > Read"))
			if e, ok := errors.AsType[*cloudflareError](err); ok && e.lacksPermission() {
				continue // the token may be restricted to a parent zone
			}
			return "", reason
		}
		for _, z := range zones {
			if z.obstacle() == "" {
				return z.ID, nil
			}
			reason = fmt.Errorf("the Cloudflare zone %s %s", candidate, z.obstacle())
		}
	}
	if reason != nil {
		return "", reason
	}
	if c.zone != "" {
		return "", fmt.Errorf("the Cloudflare token has access to no zone named %s: correct --dns-zone, "+
			"or give the token the permission Zone > Zone > Read for that zone", c.zone)
	}
	return "", fmt.Errorf("the Cloudflare token has access to no zone that contains %s: check that the domain is in "+
		"the token's account, and give the token the permission Zone > Zone > Read for its zone", name)
}

// zonesNamed returns the zones with a name. Several accounts can have one, for example during a transfer.
func (c *cloudflare) zonesNamed(ctx context.Context, name string) ([]cloudflareZone, error) {
	if zones, ok := c.zones[name]; ok {
		return zones, nil
	}
	zones, err := listCloudflare[cloudflareZone](ctx, c.api, "/zones", url.Values{"name": {name}})
	if err != nil {
		return nil, err
	}
	// The API returns internationalized names in Unicode, so only ASCII names can be compared.
	c.zones[name] = slices.DeleteFunc(zones, func(z cloudflareZone) bool {
		return !strings.Contains(name, "xn--") && !strings.EqualFold(z.Name, name)
	})
	return c.zones[name], nil
}

// enclosingDomains returns a name and its parents, longest first, without the top-level domain.
func enclosingDomains(name string) []string {
	var domains []string
	for strings.Contains(name, ".") {
		domains = append(domains, name)
		_, name, _ = strings.Cut(name, ".")
	}
	return domains
}

// cloudflareAdvice returns what the user can do about an error, as a suffix for its message, or "".
// permission is the one that the failed request needs.
func cloudflareAdvice(err error, permission string) string {
	e, ok := errors.AsType[*cloudflareError](err)
	switch {
	case !ok:
		return ""
	case e.status == http.StatusTooManyRequests:
		return "; the rate limit is shared with the other API clients of the token's owner"
	case e.has(cloudflareBadHeaders):
		return "; store an API token with --dns-cloudflare-token-file, not the Global API Key or the ID of a token"
	case e.rejectsToken():
		return "; check that the token is active and that its IP address filter allows all nodes, " +
			"or store a new one with --dns-cloudflare-token-file"
	case e.lacksPermission():
		return "; check that the token is active and has the permission " + permission + " for the zone"
	case e.has(cloudflareHostExists, cloudflareCNAMEExists):
		return "; the nodes' resolver does not return this CNAME, so remove it or set --dns-resolver to a public resolver"
	case e.has(cloudflareRecordQuota):
		return "; delete unused records from the zone"
	}
	return ""
}
