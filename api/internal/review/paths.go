package review

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/revert"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// bypasses finds the rules that open a second way to a protected path.
func (r *Review) bypasses(context.Context) ([]wire.FieldError, error) {
	if r.from == r.to || r.intent.Quick {
		return nil, nil
	}
	if err := r.awaitTurn(); err != nil {
		return nil, err
	}
	return list(wire.CodeProtectionBypassed, impact.NewBypasses(r.from, r.to), "further protected paths can be reached"), nil
}

// convertedPaths finds the paths that match other requests because "ingress convert" has assumed
// [wire.FeatureIngressParity], which the fleet lacks. Such a path was a regular expression, and is
// replaced by another match with the same beginning.
func (r *Review) convertedPaths(ctx context.Context) ([]wire.FieldError, error) {
	if r.intent.Kind != Edit || r.intent.Quick || !slices.ContainsFunc(r.changed, r.isConvertedRoute) {
		return nil, nil
	}
	if slices.Contains(revert.Inputs(r.from).GetFeatures(), wire.FeatureIngressParity) {
		return nil, nil
	}
	c, err := r.compare(ctx)
	if err != nil {
		return nil, err
	}
	added := map[[2]string]string{}
	for _, change := range c.diff.Changes {
		if change.Old == nil {
			added[[2]string{change.Site, literalStart(change.Rule)}] = change.Rule
		}
	}
	var details []string
	for _, change := range c.diff.Changes {
		path := literalStart(change.Rule)
		successor := added[[2]string{change.Site, path}]
		wasRegex := change.New == nil && strings.HasPrefix(change.Rule, "regex ")
		if wasRegex && successor != "" {
			details = append(details, fmt.Sprintf("%s %s matches other requests than before (%s becomes %s); the fleet lacks the "+
				`feature %s, so to keep its matches, run "ingress convert" with --legacy`,
				change.Site, cmp.Or(path, "/"), change.Rule, successor, wire.FeatureIngressParity))
		}
	}
	return list(wire.CodePathsChanged, details, "further paths match other requests"), nil
}

func (r *Review) isConvertedRoute(c *fsmpb.Change) bool {
	if c.GetTypeUrl() != fsm.TypeDocument || kindOf(c.GetName()) != "HTTPRoute" {
		return false
	}
	res, _ := r.to.Resource(fsm.TypeDocument, c.GetName())
	return bytes.Contains(res.GetBody(), []byte(`"`+kinds.LabelConverted+`"`))
}

var literalPath = regexp.MustCompile(`/(?:[-\w/~%]|\\?\.\w)*`)

// literalStart returns the path with which the name of a rule begins, without a final slash.
func literalStart(rule string) string {
	return strings.TrimSuffix(strings.ReplaceAll(literalPath.FindString(rule), `\`, ""), "/")
}
