package site

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/org/envoy-control-plane/api/wire"
)

// A patch's list of paths replaces the stored one, unless its items start with these signs.
const (
	// AddItem marks an item that adds or changes one prefix.
	AddItem = "+"
	// RemoveItem marks a prefix to remove.
	RemoveItem = "-"
)

// maxPrefixBytes is the Gateway API's limit for a path.
const maxPrefixBytes = 1024

// parsePrefix returns a path as clients spell it, without a trailing slash. It is "" for the root.
func parsePrefix(text string) (string, error) {
	plain, err := url.PathUnescape(strings.TrimSuffix(text, "/"))
	prefix := (&url.URL{Path: plain}).EscapedPath()
	switch {
	case !strings.HasPrefix(text, "/") || err != nil:
		return "", fmt.Errorf("needs a path such as /api, not %.60q", text)
	case strings.Contains(plain, "*"):
		return "", fmt.Errorf("takes a prefix, which includes the paths below it, so %.60q cannot have a wildcard", text)
	case strings.ContainsAny(plain, `?#;,=%\`) || strings.ContainsFunc(plain, unicode.IsControl) || strings.Contains(strings.ToUpper(text), "%2F"):
		return "", fmt.Errorf(`needs a path without %%2F, control characters or any of ?#;,=%%\, not %.60q`, text)
	case plain == "/" || plain != "" && path.Clean(plain) != plain:
		return "", fmt.Errorf("needs a path without dot segments or repeated slashes, not %.60q", text)
	case len(prefix) > maxPrefixBytes:
		return "", fmt.Errorf("needs a path of at most %d bytes", maxPrefixBytes)
	}
	return strings.NewReplacer("%21", "!", "%27", "'", "%28", "(", "%29", ")").Replace(prefix), nil
}

// isUnder reports whether a prefix matches a path.
func isUnder(path, prefix string) bool { return strings.HasPrefix(path+"/", prefix+"/") }

func cutSign(item string) (sign, rest string) {
	if strings.HasPrefix(item, AddItem) || strings.HasPrefix(item, RemoveItem) {
		return item[:1], item[1:]
	}
	return "", item
}

func normalizePaths(patch *wire.SitePatch, fail failFunc) {
	var err error
	if patch.Path, err = normalizeItems(patch.Path, true); err != nil {
		fail("path", "%v", err)
	}
	if patch.Public, err = normalizeItems(patch.Public, false); err != nil {
		fail("public", "%v", err)
	}
}

// normalizeItems returns one item for each prefix, with all the targets that were given for it.
func normalizeItems(items []string, withTargets bool) (out []string, _ error) {
	if len(items) > maxItems {
		return nil, fmt.Errorf("must have at most %d items, not %d", maxItems, len(items))
	}
	signs, targets := map[string]string{}, map[string][]string{}
	for _, item := range items {
		sign, text := cutSign(item)
		var target string
		if withTargets && sign != RemoveItem {
			if text, target, _ = strings.Cut(text, "="); strings.TrimSpace(target) == "" {
				return nil, fmt.Errorf("needs a target for %.60q, as in /api=10.0.0.6:8080", text)
			}
		}
		prefix, err := parsePrefix(strings.TrimSpace(text))
		switch first, _ := cutSign(items[0]); {
		case err != nil:
			return nil, err
		case prefix == "":
			return nil, errors.New("cannot be /, which is the whole site; change the site's own targets or login instead")
		case (first == "") != (sign == ""):
			return nil, errors.New("must have a sign, + or -, on all items or on none")
		case signs[prefix] != "" && signs[prefix] != sign:
			return nil, fmt.Errorf("cannot both add and remove %s", prefix)
		}
		if signs[prefix] = sign; target != "" {
			targets[prefix] = append(targets[prefix], strings.Split(strings.TrimSpace(target), ",")...)
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(signs)) {
		backend, err := joinTargets(targets[prefix])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", prefix, err)
		}
		if backend != "" {
			backend = "=" + backend
		}
		out = append(out, signs[prefix]+prefix+backend)
	}
	return out, nil
}

// joinTargets returns the name of a service, or normalized addresses with commas between them.
func joinTargets(targets []string) (_ string, err error) {
	if len(targets) > maxTargets {
		return "", fmt.Errorf("there can be at most %d addresses; use a service", maxTargets)
	}
	if targets = slices.Compact(targets); len(targets) == 1 && IsServiceName(targets[0]) {
		return targets[0], nil
	}
	for i, target := range targets {
		if targets[i], err = ParseTarget(target); err != nil {
			return "", err
		}
		if usesTLS(targets[i]) != usesTLS(targets[0]) {
			return "", errors.New("there cannot be both https:// and plain targets")
		}
	}
	slices.Sort(targets)
	return strings.Join(slices.Compact(targets), ","), nil
}

// splitTargets reverses joinTargets.
func splitTargets(targets string) (addresses []string, service string) {
	if IsServiceName(targets) {
		return nil, targets
	}
	return strings.Split(targets, ","), ""
}

// applyItems returns the prefixes of a field after the change. Their values are the targets that the
// change names, if any.
func (p *Plan) applyItems(field string, items, old []string) map[string]string {
	now := map[string]string{}
	replaces := len(items) > 0 && strings.HasPrefix(items[0], "/")
	if !replaces && !p.resets(field) {
		for _, prefix := range old {
			now[prefix] = ""
		}
	}
	for _, item := range items {
		sign, rest := cutSign(item)
		switch prefix, target, _ := strings.Cut(rest, "="); {
		case sign != RemoveItem:
			now[prefix] = target
		case slices.Contains(old, prefix):
			delete(now, prefix)
		default:
			p.notice(field, "the option %s does not list %s, so there is nothing to remove", field, prefix)
		}
	}
	for _, prefix := range old {
		if _, kept := now[prefix]; replaces && !kept {
			p.notice(field, "%s is removed from the option %s, because the new list omits it", prefix, field)
		}
	}
	return now
}
