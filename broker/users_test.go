package broker

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"geomq/broker/access"
	"geomq/broker/server/embedded"
	"geomq/broker/server/wire"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/testkit"

	"geomq/internal/testkit/must"
)

// hashed returns a bcrypt hash of minimum cost.
func hashed(t testing.TB, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

func listed(t *testing.T, refuseUnlisted bool, list ...users.User) *users.Directory {
	t.Helper()
	d, err := users.New(list, nil, refuseUnlisted)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func setUsers(t *testing.T, b *Broker, to *users.Directory) {
	t.Helper()
	if err := b.SetUsers(to); err != nil {
		t.Fatal(err)
	}
}

// person is a client that does not reconnect.
type person struct {
	*nats.Conn
	out chan struct{}
}

func login(t *testing.T, b *Broker, opts ...nats.Option) (person, error) {
	t.Helper()
	p := person{out: make(chan struct{})}
	var err error
	p.Conn, err = testkit.Connect(b.URL(), append(opts, nats.NoReconnect(), nats.ClosedHandler(func(*nats.Conn) { close(p.out) }))...)
	if err == nil {
		t.Cleanup(p.Close)
	}
	return p, err
}

func mustLogin(t *testing.T, b *Broker, opts ...nats.Option) person {
	t.Helper()
	p, err := login(t, b, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// expectRejected expects a login to fail with the given reason.
func expectRejected(t *testing.T, b *Broker, reason string, opts ...nats.Option) {
	t.Helper()
	if _, err := login(t, b, opts...); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("the login ended with %v, expected %q", err, reason)
	}
}

func (p person) expectDisconnected(t *testing.T, who string) {
	t.Helper()
	select {
	case <-p.out:
	case <-time.After(must.Bound(time.Second)):
		t.Errorf("%s is still connected", who)
	}
}

func (p person) expectConnected(t *testing.T, who string) {
	t.Helper()
	if err := p.FlushTimeout(testkit.RequestTimeout); err != nil {
		t.Errorf("%s: %v", who, err)
	}
}

func signer(t *testing.T) (public string, shown nats.Option) {
	t.Helper()
	pair, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	if public, err = pair.PublicKey(); err != nil {
		t.Fatal(err)
	}
	return public, nats.Nkey(public, pair.Sign)
}

// Users are added while unlisted clients are connected. Then unlisted clients are rejected, users change, and the
// server restarts.
func TestUserDirectoryChanges(t *testing.T) {
	t.Parallel()
	key, byKey := signer(t)
	_, byOtherKey := signer(t)
	billing := users.User{Name: "billing", Password: hashed(t, "pay me")}
	robot := users.User{Name: "robot", NKey: key}
	cfg := testConfig(t, "us-east")
	cfg.Users = listed(t, false, billing, robot)
	b := openBroker(t, cfg)
	openOrigin(t, b)

	plain := mustLogin(t, b, nats.Name("old app"))
	byPassword := nats.UserInfo("billing", "pay me")
	bill, bot := mustLogin(t, b, byPassword), mustLogin(t, b, byKey)
	for who, p := range map[string]person{"an unlisted client": plain, "billing": bill, "robot": bot} {
		js, err := p.JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish("orders.a", nil); err != nil {
			t.Errorf("%s can't publish: %v", who, err)
		}
		if err := js.PurgeStream("ORDERS@us-east"); err == nil || !strings.Contains(err.Error(), "geomq log purge") {
			t.Errorf("%s purged a log: %v", who, err)
		}
	}
	expectRejected(t, b, "no user has this name and password", nats.UserInfo("billing", "pay you"))
	expectRejected(t, b, "no user has this name and password", nats.UserInfo("nobody", "pay me"))
	expectRejected(t, b, "no user has this name and password", nats.Token("pay me"))
	expectRejected(t, b, "no user has this name and password", nats.UserInfo("geomq", "pay me"))
	expectRejected(t, b, "no user has this nkey", byOtherKey)
	if seen := unlistedWith(b, ""); len(seen) != 1 || seen[0].Client != "old app" || seen[0].Address != "127.0.0.1" {
		t.Errorf("came in unlisted: %+v", seen)
	}

	operator := billing
	operator.Admin = users.Operate
	setUsers(t, b, listed(t, true, operator, robot))
	plain.expectDisconnected(t, "an unlisted client")
	expectRejected(t, b, "only listed users may connect", nats.Name("old app"))
	if seen := unlistedWith(b, "only listed users may connect"); len(seen) != 1 || seen[0].Client != "old app" {
		t.Errorf("rejected: %+v", seen)
	}
	bill.expectConnected(t, "billing, which is now an operator")
	own, err := wire.Dial(deadline(t), b.Plain("geomq republish"))
	if err != nil {
		t.Errorf("geomq itself can't publish as an ordinary client: %v", err)
	} else {
		own.Close()
	}

	billing.Password = hashed(t, "pay us")
	setUsers(t, b, listed(t, true, billing))
	bill.expectDisconnected(t, "billing with the old password")
	bot.expectDisconnected(t, "robot, who is no user any more")
	expectRejected(t, b, "no user has this name and password", byPassword)
	expectRejected(t, b, "no user has this nkey", byKey)

	if err := b.Restart(deadline(t)); err != nil {
		t.Fatal(err)
	}
	expectRejected(t, b, "only listed users may connect")
	expectRejected(t, b, "no user has this name and password", byPassword)
	bill = mustLogin(t, b, nats.UserInfo("billing", "pay us"))
	setUsers(t, b, listed(t, true, robot))
	bill.expectDisconnected(t, "billing, who came after the restart")
}

// unlistedWith returns the unlisted clients that were admitted, or rejected for the given reason.
func unlistedWith(b *Broker, refused string) (all []access.UnlistedClient) {
	for _, v := range b.UnlistedClients() {
		if v.Refused == refused || refused != "" && strings.Contains(v.Refused, refused) {
			all = append(all, v)
		}
	}
	return all
}

// This also applies if certificates are optional. An unlisted certificate is recorded, and its client is disconnected
// once it is listed, so that it logs in again.
func TestCertificateLogin(t *testing.T) {
	dir := t.TempDir()
	known := func(name string) *certs.Identity {
		files, err := certs.Create(dir, name, []string{"127.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		id, err := certs.Load(files)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	cfg := testConfig(t, "us-east")
	cfg.Identity = known("us-east-1")
	cfg.Users = listed(t, false, users.User{Name: "billing", Certificate: "CN=billing"})
	b := openBroker(t, cfg)
	bill, shop := nats.Secure(known("billing").Client()), nats.Secure(known("shop").Client())
	mustLogin(t, b, bill)
	shopper := mustLogin(t, b, shop)
	if seen := unlistedWith(b, ""); len(seen) != 1 || seen[0].Certificate != "CN=shop" {
		t.Errorf("came in unlisted: %+v", seen)
	}
	setUsers(t, b, listed(t, true, users.User{Name: "shop", Certificate: "CN=shop"}))
	shopper.expectDisconnected(t, "shop, who is a user now")
	mustLogin(t, b, shop)
	expectRejected(t, b, "only listed users may connect", bill)
}

// usersAtAnyBroker checks that a listed user can write a log through each broker.
func usersAtAnyBroker(t *testing.T, brokers []*Broker) {
	for _, b := range brokers {
		secure := embedded.Secure(b.engine.LocalTLS())
		js, err := mustLogin(t, b, secure, nats.UserInfo("billing", "pay me")).JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		await(t, func() bool { _, err = js.Publish("orders.a", nil); return err == nil })
		expectRejected(t, b, "no user has this name and password", secure, nats.UserInfo("billing", "pay you"))
	}
}

// A leaf node connects as a user, and is disconnected when that user is removed.
func TestLeafNodesLogIn(t *testing.T) {
	cfg := leafConfig(t, "us-east")
	cfg.Users = listed(t, true, users.User{Name: "billing", Password: hashed(t, "pay me")})
	b := openBroker(t, cfg)
	openOrigin(t, b)
	remote := func(who *url.Userinfo) *server.RemoteLeafOpts {
		return &server.RemoteLeafOpts{URLs: []*url.URL{{Scheme: "nats-leaf", Host: cfg.LeafListen, User: who}}}
	}
	anonymous := plainServer(t, "strange", remote(nil))
	leaf := plainServer(t, "old", remote(url.UserPassword("billing", "pay me")))
	nc, _, _ := clientOf(t, leaf)
	await(t, func() bool {
		answer, err := nc.Request("orders.a", nil, time.Second)
		return err == nil && strings.Contains(string(answer.Data), "ORDERS@us-east")
	})
	setUsers(t, b, listed(t, true, users.User{Name: "ann", Certificate: "CN=ann"}))
	await(t, func() bool { return leaf.NumLeafNodes() == 0 && b.server().NumLeafNodes() == 0 })
	if anonymous.NumLeafNodes() > 0 {
		t.Error("a server attached without a login")
	}
}
