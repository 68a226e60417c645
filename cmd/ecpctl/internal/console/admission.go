package console

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"sync"
	"time"
)

// codeLife leaves time to set up an SSH tunnel.
const codeLife = 15 * time.Minute

// The reasons for which a code admits no browser. The browser shows them.
var (
	errUnknownCode = errors.New("this URL is incomplete, has expired or was replaced by a newer one")
	errUsedCode    = errors.New("this URL has already been used. If that was not you, someone else has " +
		"your access: stop ecpctl console now")
)

// digest stands for a secret in comparisons, so that their timing reveals nothing.
type digest [sha256.Size]byte

func digestOf(secret string) digest { return sha256.Sum256([]byte(secret)) }

// admissions holds the one-time codes, and the keys of the browsers that have redeemed them. Only
// the user can add a code, so other callers cannot make it grow.
type admissions struct {
	// onAdmit is called when a browser redeems a code, and onReuse when another one first tries it.
	onAdmit, onReuse func()

	mu sync.Mutex
	// unused is the only code that can still be redeemed, until expires.
	unused  digest
	expires time.Time
	used    map[digest]*admission
}

// admission is a redeemed code.
type admission struct {
	key    digest
	reused bool
}

// newCode returns a code that replaces the unused one.
func (a *admissions) newCode() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	code := rand.Text()
	a.unused = digestOf(code)
	a.expires = time.Now().Add(codeLife)
	return code
}

// redeem exchanges a code for a key. Only the browser that holds that key may use the code again.
func (a *admissions) redeem(code, heldKey string) (key string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := digestOf(code)
	if earlier := a.used[id]; earlier != nil {
		if earlier.key == digestOf(heldKey) {
			return heldKey, nil
		}
		if !earlier.reused {
			earlier.reused = true
			a.onReuse()
		}
		return "", errUsedCode
	}
	if id != a.unused || !time.Now().Before(a.expires) {
		return "", errUnknownCode
	}
	if a.used == nil {
		a.used = map[digest]*admission{}
	}
	key = rand.Text()
	a.used[id] = &admission{key: digestOf(key)}
	a.onAdmit()
	return key, nil
}

// admits reports whether a key belongs to an admitted browser.
func (a *admissions) admits(key string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	offered := digestOf(key)
	for _, browser := range a.used {
		if browser.key == offered {
			return true
		}
	}
	return false
}
