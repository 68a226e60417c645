package regexcost

import (
	"errors"
	"regexp/syntax"
	"strings"
	"testing"
)

func TestParseSteps(t *testing.T) {
	for pattern, want := range map[string]int{
		`[a-z]+-[一-龥]`: 0, `(?i)[a-z]-`: 0, `(?i)[а-я]`: 31, `(?si:[B-я])`: 'я', `(?i)[\x42-\x{01e942}]`: 0x1e942,
		`(?i)[a-я--я]`: 2 * 'я', `\pL\P{Greek}`: 2 * unicodeClassSteps,
	} {
		if got := ParseSteps(pattern); got != want {
			t.Errorf("%s: got %d, want %d", pattern, got, want)
		}
	}
}

func TestBudget(t *testing.T) {
	for _, pattern := range []string{"(?i)[B-\U0001e942]", "(" + strings.Repeat("a", 100) + "){1000}", strings.Repeat(`\pL`, 100), `^\pL{1000}$`} {
		budget := Budget(50_000)
		if _, err := budget.Compile(pattern); !errors.Is(err, ErrTooExpensive) {
			t.Errorf("%.30s: got %v", pattern, err)
		}
	}
	budget := Budget(3000)
	if re, err := budget.Compile("(?i)a{1000}"); err != nil || !re.MatchString(strings.Repeat("A", 1000)) {
		t.Errorf("got %v", err)
	}
	if _, err := budget.Compile("a{1000}"); !errors.Is(err, ErrTooExpensive) {
		t.Errorf("the second pattern got %v", err)
	}
}

// FuzzBudget checks that a program is never much larger than its charge.
func FuzzBudget(f *testing.F) {
	for _, seed := range []string{"(a|bc){3,7}x*", `(?i)[\x{80}-я-]`, "((a*){0,9}b?){2,}", `(?i)-\x{`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, pattern string) {
		const start, fixed = 100_000, 3
		budget := Budget(start)
		tree, err := budget.Parse(pattern)
		if err != nil {
			return
		}
		if program, err := syntax.Compile(tree.Simplify()); err != nil || len(program.Inst) > start-int(budget)+fixed {
			t.Errorf("charged %d for %v (%v)", start-budget, program, err)
		}
	})
}
