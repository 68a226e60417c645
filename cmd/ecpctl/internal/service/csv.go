package service

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// The columns of -o csv.
const (
	endpointsColumns     = "service endpoints version at by"
	pastEndpointsColumns = "n endpoints version at until by"
	sourceColumns        = "name kind status.state services endpoints status.since status.detail at by"
)

func endpointCount(e wire.Endpoints) int {
	return len(addresses(e.Resource))
}

func computedSourceColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("kind", func(s wire.Source) string { return kindOf(s.SourceDefinition) }),
		cli.Computed("services", func(s wire.Source) int { return len(s.Services) }),
		cli.Computed("endpoints", func(s wire.Source) int {
			total := 0
			for _, service := range s.Status.Services {
				total += service.Endpoints
			}
			return total
		}),
	}
}
