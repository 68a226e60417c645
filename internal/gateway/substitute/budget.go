package substitute

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"path"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// maxInsertedBytes is the size of the passwords and API keys in one revision, counted once for each
// filter that uses them. Above it, the remaining filters admit nobody.
const maxInsertedBytes = 32 << 20

// smallShare is the fraction of the budget up to which a namespace is served first. Age alone would let
// an old policy displace all others, since its secrets can grow.
const smallShare = 32

// insertion is the size of a policy's credentials in a resource.
type insertion struct {
	resource, policy string
	size             int
	// scripted is the name of the secret if the policy needs the script for apr1 hashes.
	scripted string
}

// needsScript reports whether a secret has a file with apr1 hashes.
func (c Credentials) needsScript(x *fsmpb.Secret) bool {
	if !slices.Contains(x.GetInfo().GetKeys(), credentials.PasswordsKey) {
		return false
	}
	plain, _ := c.Open(x)
	return bytes.Contains(plain, []byte(":"+credentials.APR1Prefix))
}

func (c Credentials) findInsertions(r *fsmpb.Resource, secrets map[string]*fsmpb.Secret) (found []insertion) {
	scripted := map[string]bool{}
	for name, x := range secrets {
		scripted[name] = c.needsScript(x)
	}
	editFilters(r.GetBody(), func(policy string, filter *corev3.TypedExtensionConfig) {
		x := insertion{resource: r.GetName(), policy: policy}
		for _, name := range secretsOf(filter) {
			x.size += len(secrets[name].GetSealed())
			if scripted[name] {
				x.size += len(passwordScript)
				x.scripted = name
			}
		}
		found = append(found, x)
	})
	return found
}

// overBudget returns, by resource, the policies whose credentials do not fit. Small namespaces come
// first, then the oldest policies, and then the namespaces that need the least.
func overBudget(rev *fsm.Revision, templates []template, budget int) map[string]map[string]bool {
	var all []insertion
	total, byNamespace := 0, map[string]int{}
	for _, t := range templates {
		for _, x := range t.insertions {
			all, total = append(all, x), total+x.size
			byNamespace[path.Dir(x.policy)] += x.size
		}
	}
	if total <= budget {
		return nil
	}
	ranks := map[string][]int64{}
	for _, x := range all {
		if need := byNamespace[path.Dir(x.policy)]; ranks[x.policy] == nil {
			ranks[x.policy] = []int64{0, created(rev, x.policy), int64(need)}
			if need > budget/smallShare {
				ranks[x.policy][0] = 1
			}
		}
	}
	slices.SortStableFunc(all, func(x, y insertion) int {
		return cmp.Or(slices.Compare(ranks[x.policy], ranks[y.policy]), cmp.Compare(x.policy, y.policy))
	})
	omitted := map[string]map[string]bool{}
	for _, t := range templates {
		omitted[t.GetName()] = map[string]bool{}
	}
	for _, x := range all {
		if x.size <= budget {
			budget -= x.size
		} else {
			omitted[x.resource][x.policy] = true
		}
	}
	return omitted
}

// created returns the creation time of a document. One without a timestamp counts as the newest.
func created(rev *fsm.Revision, id string) int64 {
	var object struct {
		Metadata struct{ CreationTimestamp time.Time }
	}
	var doc fsmpb.Document
	res, _ := rev.Resource(fsm.TypeDocument, id)
	if proto.Unmarshal(res.GetBody(), &doc) == nil && json.Unmarshal(doc.GetJson(), &object) == nil && !object.Metadata.CreationTimestamp.IsZero() {
		return object.Metadata.CreationTimestamp.Unix()
	}
	return math.MaxInt64
}
