package impact

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Field numbers of Envoy's messages. A table is a RouteConfiguration.
const (
	listenerChains, listenerDefaultChain                               = 3, 25
	chainMatch, chainFilters, chainName, matchServerNames              = 1, 3, 7, 11
	filterName, filterConfig, anyType, anyValue                        = 1, 4, 1, 2
	managerStats, managerRDS, managerTable, managerFilters, rdsName    = 2, 3, 4, 5, 2
	tableName, tableHosts, tableVHDS, tableBodyLimit                   = 1, 2, 9, 11
	hostName, hostDomains, hostRoutes                                  = 1, 2, 3
	routeMatch, routeAction, routeFilters, routeName, routeStats       = 1, 2, 13, 14, 19
	actionCluster, actionWeighted, actionHost, weightedItems, itemName = 1, 3, 6, 1, 1
	clusterName, clusterEDS, clusterStats, clusterAssignment           = 1, 3, 28, 33
	edsService, assignmentLocalities, localityItems                    = 2, 2, 2
	itemEndpoint, endpointAddress                                      = 1, 1
)

// fields yields the fields of an encoded message with their tags. A corrupt remainder has the number 0.
func fields(body []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for rest := body; len(rest) > 0; {
			number, _, size := protowire.ConsumeField(rest)
			if size < 0 {
				number, size = 0, len(rest)
			}
			if !yield(number, rest[:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}

// all returns the strings or messages at a path of field numbers, without copying them.
func all(body []byte, path ...protowire.Number) [][]byte { return appendAll(nil, body, path) }

func appendAll(out [][]byte, body []byte, path []protowire.Number) [][]byte {
	if len(path) == 0 {
		return append(out, body)
	}
	for number, field := range fields(body) {
		if number == path[0] {
			value, _ := protowire.ConsumeBytes(field[protowire.SizeTag(number):])
			out = appendAll(out, value, path[1:])
		}
	}
	return out
}

// last returns the last value at a path, or nil.
func last(body []byte, path ...protowire.Number) []byte {
	if values := appendAll(make([][]byte, 0, 4), body, path); len(values) > 0 {
		return values[len(values)-1]
	}
	return nil
}

// without returns a copy of a message without some fields.
func without(body []byte, skip ...protowire.Number) (out []byte) {
	for number, field := range fields(body) {
		if !slices.Contains(skip, number) {
			out = append(out, field...)
		}
	}
	return out
}

func encode(m proto.Message) string {
	body, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // it has just been decoded
	return string(body)
}
