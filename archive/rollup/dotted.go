package rollup

import (
	"bytes"
	"strings"

	"github.com/org/envoy-control-plane/internal/traffic"
)

// Envoy's tags end at the first dot of a name, and the rest stays in the family's name; see liveName.
// This file moves it back, so that such clusters and routes are stored like all others.
//
// The family "cluster.external.upstream_rq_xx" may belong to a cluster "web.external", or repeat a
// statistic of "web". Only other families show which it is, so these are read after the whole message.

// dottedFamily is a family whose name may have part of a cluster's or route's name.
type dottedFamily struct {
	family
	encoded []byte
	// plain is the family without that part, which is rest.
	plain family
	rest  []byte
	route bool
}

// takeOrDefer takes a family, or appends it to later.
func (s *Stream) takeOrDefer(f family, encoded []byte, later []dottedFamily) ([]dottedFamily, error) {
	d := dottedFamily{family: f, encoded: encoded, route: isRoute(f.name)}
	scope := "cluster"
	if d.route {
		scope = "vhost"
	}
	if s.unstored || !bytes.HasPrefix(f.name, []byte(scope+".")) || len(f.name) > maxName {
		return later, s.takeFamily(f, encoded, s.takeMetric)
	}
	last := bytes.LastIndexByte(f.name, '.')
	if d.rest = f.name[len(scope):last]; len(d.rest) == 0 || d.route && string(d.rest) == ".route" {
		return later, s.takeFamily(f, encoded, s.takeMetric)
	}
	if d.route {
		scope += ".route"
	} else if err := s.learnClusters(f, encoded); err != nil {
		return later, err
	}
	if s.key = append(append(s.key[:0], scope...), f.name[last:]...); !s.collector.allow.allows(s.key) {
		return later, s.takeFamily(f, encoded, s.takeMetric)
	}
	d.plain = family{name: bytes.Clone(s.key), kind: f.kind}
	return append(later, d), nil
}

// learnClusters records the clusters with a dot in their names that a family shows to exist.
func (s *Stream) learnClusters(f family, encoded []byte) error {
	var name liveName
	if !name.parse(f.name) || len(name.rest) == 0 || name.metric == byClass || name.metric.Dependent() {
		return nil
	}
	return eachField(encoded, func(metric field) error {
		if metric.number != familyMetric || len(s.dotted) >= s.collector.cfg.ProxySeries {
			return nil
		}
		full, err := reassemble(metric.bytes, traffic.Cluster, name.rest)
		if len(full) > 0 && len(full) <= maxLabelValue && !s.dotted[string(full)] {
			s.dotted[string(full)] = true
		}
		return err
	})
}

// reassemble returns the name of a metric's cluster or route, or nil if the proxy sends no labels.
func reassemble(metric []byte, kind traffic.Kind, rest []byte) ([]byte, error) {
	var labels liveLabels
	label := clusterLabel
	if kind == traffic.Route {
		label = virtualHostLabel
	}
	err := eachField(metric, func(f field) error {
		if f.number != metricLabel {
			return nil
		}
		return labels.read(f.bytes, label)
	})
	if err != nil || labels.name == nil {
		return nil, err
	}
	return new(liveBatch).fullName(&labels, rest), nil
}

// takeDotted takes each metric of a family under its reassembled name, or else as it was received.
func (s *Stream) takeDotted(d *dottedFamily) error {
	d.stored = s.collector.allow.allows(d.name)
	if !d.stored && !d.route && len(s.dotted) == 0 {
		return nil
	}
	kind := traffic.Cluster
	if d.route {
		kind = traffic.Route
	}
	return s.takeFamily(d.plain, d.encoded, func(plain family, metric []byte) error {
		full, err := reassemble(metric, kind, d.rest)
		switch {
		case err != nil:
			return err
		case d.route && bytes.Contains(full, []byte(".route.")), !d.route && s.dotted[string(full)]:
			plain.owner = full
			return s.takeMetric(plain, metric)
		case d.stored:
			return s.takeMetric(d.family, metric)
		}
		return nil
	})
}

// relabel replaces the labels that have parts of the family's owner.
func relabel(labels map[string]string, f family) {
	if isRoute(f.name) {
		labels[virtualHostLabel], labels[routeLabel], _ = strings.Cut(string(f.owner), ".route.")
		return
	}
	for name := range labels {
		if namePart(name) > 0 {
			delete(labels, name)
		}
	}
	labels[clusterLabel] = string(f.owner)
}

func isRoute(family []byte) bool {
	return bytes.HasPrefix(family, []byte("vhost.")) && bytes.Contains(family, []byte(".route."))
}
