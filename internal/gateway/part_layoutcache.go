package gateway

import (
	"context"
	"maps"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// minSplitDocuments is the number of documents below which parts would gain nothing.
const minSplitDocuments = 100

// splitsEveryFleet is set by the linker in the programs that the soak tests, because most of its fleets are
// small. See internal/tools/soak.mk.
var splitsEveryFleet string //nolint:gochecknoglobals // the linker sets it

// layoutCache has the layout of the last translation, and what it was derived from.
type layoutCache struct {
	// alwaysSplits also splits the fleets that gain nothing from it. It is for tests.
	alwaysSplits bool

	objects            []metav1.Object
	links              []*links
	questions          []question
	choosesInlineSites bool
	layout             *layout
}

// split returns the layout of a fleet, or nil if it must be translated whole. Most changes keep the layout.
func (c *layoutCache) split(ctx context.Context, in Input) *layout {
	always := c.alwaysSplits || splitsEveryFleet != ""
	if in.KubernetesSemantics || len(in.Documents) < minSplitDocuments && !always {
		*c = layoutCache{alwaysSplits: c.alwaysSplits}
		return nil
	}
	keepsLinks := c.updateLinks(in.Documents)
	if keepsLinks && c.choosesInlineSites == choosesInlineSites(in) && hasSameAnswers(c.questions, in.Environment) {
		return c.layout
	}
	env := &watchedEnvironment{env: in.Environment}
	in.Environment = env
	c.layout = newLayout(ctx, in, c.links, always)
	c.questions = env.questions
	c.choosesInlineSites = choosesInlineSites(in)
	if ctx.Err() != nil { // the layout may be missing only because of that
		*c = layoutCache{alwaysSplits: c.alwaysSplits}
	}
	return c.layout
}

// updateLinks finds the links of the documents, and reports whether they and the labels are the same as before.
func (c *layoutCache) updateLinks(docs []*document.Document) (isSame bool) {
	objects := make([]metav1.Object, len(docs))
	all := make([]*links, len(docs))
	isSame = len(docs) == len(c.links)
	// Callers keep their documents sorted. With another order, fewer links are reused.
	old := 0
	for i, doc := range docs {
		objects[i] = doc.Object
		for old < len(c.links) && c.objects[old] != doc.Object && c.links[old].id < doc.ID {
			old++
		}
		if old < len(c.links) && c.objects[old] == doc.Object {
			all[i] = c.links[old]
			isSame = isSame && old == i
			old++
			continue
		}
		all[i] = linksOf(doc)
		isSame = isSame && reflect.DeepEqual(all[i], c.links[i]) && maps.Equal(doc.Object.GetLabels(), c.objects[i].GetLabels())
	}
	c.objects, c.links = objects, all
	return isSame
}
