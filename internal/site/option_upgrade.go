package site

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxUpgrades is the number of protocols in --upgrade, because a policy has room for 16, including
// WebSocket. More get invalid_argument.
const maxUpgrades = 15

// upgradeOption lets connections switch to other protocols than WebSocket, which stays allowed.
func upgradeOption() option {
	return option{
		fields: []string{"upgrade"}, kind: traffic, path: "httpUpgrade",
		normalize: normalizeUpgrades,
		read:      func(_ site, from object, to *wire.SiteSpec) { to.Upgrade = storedUpgrades(from) },
		write: func(p *Plan, to object) error {
			switch {
			case slices.Equal(p.patch.Upgrade, storedUpgrades(to)):
			case len(p.patch.Upgrade) == 0:
				delete(to, "httpUpgrade")
			default:
				items := []object{{"type": policyapi.WebSocket}}
				for _, protocol := range p.patch.Upgrade {
					items = append(items, object{"type": protocol})
				}
				to["httpUpgrade"] = items
			}
			return nil
		},
	}
}

func normalizeUpgrades(patch *wire.SitePatch, fail failFunc) {
	if len(patch.Upgrade) == 0 {
		return
	}
	protocols, errs := parseUpgrades(patch.Upgrade)
	for _, err := range errs {
		fail("upgrade", "%v", err)
	}
	if errs != nil {
		return
	}
	if len(protocols) > maxUpgrades {
		fail("upgrade", "must have at most %d protocols besides WebSocket, not %d", maxUpgrades, len(protocols))
	}
	patch.Upgrade = protocols
	if protocols == nil { // WebSocket alone is the default
		addReset(patch, "upgrade")
	}
}

// storedUpgrades omits what the field cannot express, which only an edit can have added.
func storedUpgrades(policy object) []string {
	var names []string
	for _, item := range list(policy, "httpUpgrade") {
		names = append(names, get[string](item, "type"))
	}
	protocols, _ := parseUpgrades(names)
	return protocols[:min(len(protocols), maxUpgrades)]
}

// parseUpgrades returns the sorted, valid protocols other than WebSocket, and an error for each invalid one.
func parseUpgrades(names []string) (protocols []string, errs []error) {
	for _, name := range names {
		name = strings.ToLower(strings.TrimSpace(name))
		if err := checkUpgrade(name); err != nil {
			errs = append(errs, err)
		} else if name != policyapi.WebSocket {
			protocols = append(protocols, name)
		}
	}
	slices.Sort(protocols)
	return slices.Compact(protocols), errs
}

// protocolName cannot start with a sign, which would mark an item to add or remove.
var protocolName = regexp.MustCompile(`^[a-z0-9][-a-z0-9._+/]{0,255}$`)

func checkUpgrade(name string) error {
	switch {
	case !protocolName.MatchString(name):
		return fmt.Errorf("must be one value of the Upgrade header, such as spdy/3.1, not %.60q", name)
	case policyapi.IsHTTP2Upgrade(name):
		return fmt.Errorf("cannot be %s, because a client could then send the backend any HTTP/2 request, past the proxy's rules", name)
	case name == "connect" || strings.HasPrefix(name, "connect-"):
		return errors.New("cannot be CONNECT, because that would open tunnels past the proxy's rules; use a TCPRoute or TLSRoute")
	case strings.HasPrefix(name, "tls/"):
		return fmt.Errorf("cannot be %s, because proxies ignore that offer and serve the request; use HTTPS", name)
	}
	return nil
}
