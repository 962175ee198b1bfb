package users

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"geomq/geo"
)

func hashed(t testing.TB, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

func TestHigherRolesIncludeLowerRoles(t *testing.T) {
	for i, have := range roles {
		for j, need := range roles {
			if have.Covers(need) != (i >= j) {
				t.Errorf("%q covers %q: %v", have, need, have.Covers(need))
			}
		}
	}
	if Admin.Covers("root") || Role("root").Covers("") {
		t.Error("an unknown role covers another")
	}
}

// TestPasswords checks concurrent logins across a password change. A cached result must not apply to another name or
// hash.
func TestPasswords(t *testing.T) {
	list := []User{{Name: "ann", Password: hashed(t, "one")}, {Name: "bob", Password: hashed(t, "two")}, {Name: "carl", Certificate: "CN=carl"}}
	before, err := New(list, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	list[0].Password = hashed(t, "three")
	after, err := New(list, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for _, c := range []struct {
				d              *Directory
				name, password string
				in             bool
			}{
				{before, "ann", "one", true}, {before, "ann", "two", false}, {before, "bob", "two", true}, {before, "", "two", false},
				{before, "nobody", "two", false}, {before, "carl", "two", false}, {before, "ann", "", false},
				{after, "ann", "one", false}, {after, "ann", "three", true}, {nil, "ann", "one", false},
			} {
				if u := c.d.ByPassword(c.name, c.password); (u != nil) != c.in || u != nil && u.Name != c.name {
					t.Errorf("%q with %q is %+v", c.name, c.password, u)
				}
			}
		})
	}
	all.Wait()
}

// TestPasswordCacheIsBounded also checks that failures do not evict successes.
func TestPasswordCacheIsBounded(t *testing.T) {
	a := newPasswordCache()
	hash := hashed(t, "one")
	a.verify("ann", hash, "one")
	for i := range maxCached + 10 {
		a.store([32]byte{byte(i), byte(i >> 8), byte(i >> 16)}, false)
	}
	if len(a.known[false]) != maxCached || len(a.known[true]) != 1 {
		t.Errorf("%d wrong and %d right ones are remembered", len(a.known[false]), len(a.known[true]))
	}
}

func TestUnknownUserCostsABcryptCheck(t *testing.T) {
	d, err := New([]User{{Name: "ann", Password: hashed(t, "one")}}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	wrong := func() int { return len(verified.known[false]) }
	for _, name := range []string{"ann", "nobody"} {
		for i := range 3 { // results are not shared between names
			before := wrong()
			if d.ByPassword(name, fmt.Sprint("guess ", i)); wrong() != before+1 {
				t.Errorf("a guess for %s was not computed", name)
			}
		}
	}
}

func TestNKeysSign(t *testing.T) {
	pair, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	key, _ := pair.PublicKey()
	d, err := New([]User{{Name: "robot", NKey: key}}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	signature, _ := pair.Sign([]byte("nonce"))
	for _, form := range []*base64.Encoding{base64.RawURLEncoding, base64.StdEncoding} {
		if u := d.BySignature(key, "nonce", form.EncodeToString(signature)); u == nil || u.Name != "robot" {
			t.Errorf("the user's own signature: %+v", u)
		}
	}
	if u := d.BySignature(key, "another", base64.RawURLEncoding.EncodeToString(signature)); u != nil {
		t.Error("a signature for another connection is accepted")
	}
	if u := d.BySignature(key, "nonce", "?"); u != nil {
		t.Error("an invalid signature is accepted")
	}
}

// TestSubjects checks that a subject must match completely, in any attribute order and case.
func TestSubjects(t *testing.T) {
	d, err := New([]User{{Name: "a", Certificate: "CN=billing"}, {Name: "b", Certificate: `o=Shop\, Ltd, CN=billing`}}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	for name, shown := range map[string]pkix.Name{
		"a": {CommonName: "billing"}, "b": {CommonName: "billing", Organization: []string{"Shop, Ltd"}}, "": {CommonName: "billing", Organization: []string{"Other"}},
	} {
		if u := d.ByCertificate(&x509.Certificate{Subject: shown}); (u == nil) != (name == "") || u != nil && u.Name != name {
			t.Errorf("%s is %+v, expected %q", shown, u, name)
		}
	}
}

func TestHashesAreChecked(t *testing.T) {
	hash, err := Hash("pay me")
	if err != nil {
		t.Fatal(err)
	}
	if d, err := New([]User{{Name: "ann", Password: hash}}, nil, false); err != nil || d.ByPassword("ann", "pay me") == nil {
		t.Errorf("the result of Hash is not accepted: %v", err)
	}
	for _, password := range []string{"", string(make([]byte, 73))} {
		if _, err := Hash(password); !errors.Is(err, ErrPassword) {
			t.Errorf("password of %d bytes: got %v", len(password), err)
		}
	}
	var found Problems
	if _, err := New([]User{{Name: "ann", Password: "$2a$31$" + hash[7:]}}, nil, true); !errors.As(err, &found) {
		t.Errorf("hash with an excessive cost: got %v", err)
	}
}

func TestSharedGroupNamesAreQualifiedByLog(t *testing.T) {
	d, err := New(nil, []Team{
		{Name: "shop", Read: []geo.LogName{"ORDERS"}, Groups: []string{"worker", "billing"}},
		{Name: "pay", Read: []geo.LogName{"PAYMENTS", "REFUNDS"}, Groups: []string{"worker"}},
		{Name: "audit", Read: []geo.LogName{"REFUNDS"}, Groups: []string{"worker-REFUNDS"}},
	}, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		team, group string
		log         geo.LogName
		want        bool
	}{
		{"shop", "worker", "ORDERS", true},
		{"shop", "worker", "ORDERS-DLQ", true},
		{"pay", "worker", "ORDERS", false},
		{"pay", "worker", "ORDERS-DLQ", false},
		{"pay", "worker-PAYMENTS", "PAYMENTS", true},
		{"pay", "worker-REFUNDS", "REFUNDS", false}, // the file gives it to audit
		{"shop", "billing-ORDERS", "ORDERS", false}, // no other team lists billing
	} {
		team, _ := d.Team(c.team)
		if got := team.UsesGroup(c.group, c.log); got != c.want {
			t.Errorf("%s uses %s on %s: %v", c.team, c.group, c.log, got)
		}
	}
	if groups := d.Teams()[1].Groups; len(groups) != 1 {
		t.Errorf("the file would be rewritten with the groups %q", groups)
	}
}

func TestOnlyUnrestrictedUsersHaveNoTeam(t *testing.T) {
	d, err := New([]User{
		{Name: "all", Certificate: "CN=all"}, {Name: "read", Certificate: "CN=read", Rights: RightsRead}, {Name: "none", Certificate: "CN=none", Rights: RightsNone},
	}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]bool{"": {true, true}, "all": {true, true}, "read": {true, false}, "none": {}, "removed": {}} {
		team := d.TeamOf(name)
		if got := [2]bool{team.Reads("ORDERS"), team.Publishes("orders.1")}; got != want {
			t.Errorf("%q reads and publishes: %v, want %v", name, got, want)
		}
	}
}
