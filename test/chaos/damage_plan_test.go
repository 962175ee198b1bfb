//go:build slow

package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var damageRegions = []string{"us-east", "eu-west"}

// damagePlan is the part of a run of the damage mix that is decided before the deployment starts.
type damagePlan struct {
	// region has the damaged node, and brokers nodes in all. The other region has one.
	region  string
	brokers int
	// leader selects the region's master, or the leader of its log, instead of another broker.
	leader bool
	// state is the node's state during the damage: running, stopped or killed.
	state string
	// how is a key of fileDamages.
	how string
	// with lists the features in use: retention, purge, compress, backup and async.
	with []string
	// large gives the log of us-east a full segment. That is expensive, so such a run damages a file of a log.
	large bool
	// only and except restrict the kinds of files. Nil means no restriction.
	only, except *regexp.Regexp
	// killAgain makes the restart that follows the recovery a kill.
	killAgain bool
}

// planDamage draws a plan from the seed. Environment variables override its parts without changing the others.
func planDamage(t testing.TB, seed uint64) damagePlan {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 0))
	draw := func(variable string, choices ...string) string {
		drawn := choices[rng.IntN(len(choices))]
		fixed := os.Getenv(variable)
		if fixed == "" {
			return drawn
		}
		if !slices.Contains(choices, fixed) {
			t.Fatalf("%s must be one of %q", variable, slices.Compact(choices))
		}
		return fixed
	}
	p := damagePlan{only: patternIn(t, "GEOMQ_DAMAGE_KIND"), except: patternIn(t, "GEOMQ_DAMAGE_EXCEPT")}
	p.region = draw("GEOMQ_DAMAGE_REGION", damageRegions...)
	p.brokers, _ = strconv.Atoi(draw("GEOMQ_DAMAGE_BROKERS", append(slices.Repeat([]string{"1"}, 13), "2", "2", "3")...))
	p.state = draw("GEOMQ_DAMAGE_STATE", "running", "stopped", "killed")
	p.how = draw("GEOMQ_DAMAGE_HOW", "flip", "zero", "truncate", "remove")
	p.large = draw("GEOMQ_DAMAGE_SIZE", "small", "small", "large") == "large"
	if p.large && p.only == nil {
		p.only = regexp.MustCompile(`^log@.*/.*/`)
	}
	p.leader = rng.IntN(2) == 0
	p.killAgain = rng.IntN(2) == 0
	for _, feature := range []string{"retention", "purge", "compress", "backup", "async"} {
		if rng.IntN(2) == 0 {
			p.with = append(p.with, feature)
		}
	}
	if with, fixed := os.LookupEnv("GEOMQ_DAMAGE_WITH"); fixed {
		p.with = strings.Split(with, ",")
	}
	return p
}

// patternIn returns the regular expression in an environment variable, or nil if the variable is empty.
func patternIn(t testing.TB, variable string) *regexp.Regexp {
	t.Helper()
	if os.Getenv(variable) == "" {
		return nil
	}
	pattern, err := regexp.Compile(os.Getenv(variable))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return pattern
}

func (p damagePlan) uses(feature string) bool { return slices.Contains(p.with, feature) }

// allows reports whether files of a kind may be damaged.
func (p damagePlan) allows(kind string) bool {
	if p.except != nil && p.except.MatchString(kind) {
		return false
	}
	return p.only == nil || p.only.MatchString(kind)
}

func (p damagePlan) String() string {
	return fmt.Sprintf("region=%s brokers=%d leader=%t state=%s how=%s large=%t with=%s killAgain=%t",
		p.region, p.brokers, p.leader, p.state, p.how, p.large, strings.Join(p.with, ","), p.killAgain)
}
