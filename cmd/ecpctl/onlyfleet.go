package main

import (
	"context"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
)

// maxFleetsListed is the number of fleets that an error names.
const maxFleetsListed = 10

// onlyFleet returns the default for --fleet: the tenant's only fleet, or "" if it has none. With
// several fleets, it returns a usage error that lists them.
func (a *app) onlyFleet(ctx context.Context, c *client.Client) (string, error) {
	fleets, err := collectUpTo(c.Fleets(ctx), maxFleetsListed+1)
	switch {
	case err != nil || len(fleets) == 0:
		return "", err
	case len(fleets) == 1:
		return fleets[0].Name, nil
	}
	names := make([]string, len(fleets))
	for i, f := range fleets {
		names[i] = f.Name
	}
	if len(names) > maxFleetsListed {
		names[maxFleetsListed] = "..."
	}
	return "", misuse("--fleet is required, because tenant %s has several fleets: %s", a.tenant, strings.Join(names, ", "))
}
