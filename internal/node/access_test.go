package node_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gateway"
	"geomq/geo/group"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
	"geomq/internal/tool/importer"
)

// The rights that TestAccessMatrix probes at a broker.
const (
	readOrders     = "read ORDERS"
	readHR         = "read HR"
	readBucketLog  = "read a bucket's log"
	readControlLog = "read the control log"
	publishOrders  = "publish to ORDERS"
	publishHR      = "publish to HR"
	createStream   = "create a stream"
	deleteConsumer = "delete another user's consumer"
)

var allRights = []string{readOrders, readHR, readBucketLog, readControlLog, publishOrders, publishHR, createStream, deleteConsumer}

// accessProfiles are the kinds of user. Each is listed once per login method.
var accessProfiles = []struct {
	name, fields string
	rights       []string // nil: brokers refuse the connection
	role         users.Role
}{
	{"full", "admin: admin", allRights, users.Admin},
	{"member", "team: shop", []string{readOrders, publishOrders, createStream}, ""},
	{"reader", "admin: view, rights: read", []string{readOrders, readHR}, users.View},
	{"operator", "admin: operate, rights: none", nil, users.Operate},
}

// accessIdentity is a client's credentials, and the rights that they grant.
type accessIdentity struct {
	name, method   string
	tls            *tls.Config
	user, password string
	key            nkeys.KeyPair
	rights         []string
	role           users.Role
}

// accessFixture is a node that requires client certificates, with every path to it.
type accessFixture struct {
	*deployment
	dir        string
	cfg        *configs.Config
	users      string // the users file without its "unlisted" line
	identities []accessIdentity
	owner      jetstream.JetStream // has all rights
	// The standalone gateways pass TLS through, terminate it, and terminate it without asking for a certificate.
	passthrough, terminating, unverifying string
}

// TestAccessMatrix checks every right of every identity on every path, while unlisted clients are allowed and
// while they are refused.
func TestAccessMatrix(t *testing.T) {
	t.Parallel()
	f := newAccessFixture(t)
	for _, unlisted := range []string{"allow", "refuse"} {
		f.setUnlisted(t, unlisted)
		for _, id := range f.identities {
			if id.method == "unlisted" && unlisted == "refuse" {
				id.rights, id.role = nil, ""
			}
			// A standalone gateway that terminates TLS cannot prove a certificate to the broker, so its holder is at best unlisted.
			unproven := id.rights
			if id.method == "certificate" && (unlisted == "refuse" || !slices.Equal(id.rights, allRights)) {
				unproven = nil
			}
			for _, path := range []struct {
				name    string
				connect func(*testing.T) (*nats.Conn, error)
				rights  []string
			}{
				{"broker port", id.at(f.cfg.Listen.NATS), id.rights},
				{"node gateway", id.at(f.cfg.Listen.Gateway), id.rights},
				{"passthrough gateway", id.at(f.passthrough), id.rights},
				{"terminating gateway", id.at(f.terminating), unproven},
				{"leaf node", id.throughLeaf(f.cfg.Listen.Leaf), id.rights},
			} {
				t.Run(unlisted+"/"+id.name+"/"+path.name, func(t *testing.T) {
					nc, err := path.connect(t)
					switch {
					case err == nil && path.rights == nil:
						t.Fatal("the connection was accepted")
					case err == nil:
						f.checkRights(t, nc, path.rights)
					case path.rights != nil || !strings.Contains(err.Error(), "Authorization Violation"):
						t.Fatal(err)
					}
				})
			}
			t.Run(unlisted+"/"+id.name+"/admin API", func(t *testing.T) { f.checkRole(t, id) })
		}
		t.Run(unlisted+"/crafted CONNECT", f.checkCraftedLogins)
	}
	t.Run("publish errors", f.checkPublishErrors)
}

// checkPublishErrors checks that package client distinguishes a missing right from a missing log.
func (f *accessFixture) checkPublishErrors(t *testing.T) {
	for _, c := range []struct {
		user, subject string
		want          error
		text          string
	}{
		{"member", "hr.x", client.ErrDenied, "team shop may not publish to hr.x"},
		{"member", "later.hr.x", client.ErrDenied, "team shop may not publish to hr.x"},
		{"reader", "hr.x", client.ErrDenied, "Permissions Violation"},
		{"member", "unknown.x", client.ErrNoLog, ""},
		{"full", "unknown.x", client.ErrNoLog, ""},
	} {
		t.Run(c.user+" to "+c.subject, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
			defer cancel()
			options := append(client.Login(c.user, "secret"), nats.Secure(f.identities[0].tls))
			err := client.Publish(ctx, client.PublishConfig{URL: f.cfg.Listen.NATS, Subject: c.subject, Options: options, AckTimeout: time.Hour}, nil)
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) || ctx.Err() != nil {
				t.Errorf("Publish: got %v, want %v before the deadline", err, c.want)
			}
			if c.want != client.ErrDenied {
				return
			}
			p, err := client.NewProducer(ctx, client.ProducerConfig{URL: f.cfg.Listen.NATS, Options: options, AckTimeout: time.Second})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			if _, err := p.Produce(ctx, client.Message{Subject: c.subject}); !errors.Is(err, c.want) || ctx.Err() != nil {
				t.Errorf("Produce: got %v, want %v before the deadline", err, c.want)
			}
		})
	}
}

// checkCraftedLogins checks that a client cannot use the gateway's field in CONNECT to gain the rights of the gateway,
// of another user, or of unlisted clients.
func (f *accessFixture) checkCraftedLogins(t *testing.T) {
	member := f.identities[slices.IndexFunc(f.identities, func(id accessIdentity) bool { return id.name == "member by certificate" })].tls
	noCertificate := &tls.Config{RootCAs: member.RootCAs}
	claim := func(field, subject string) string {
		return fmt.Sprintf("CONNECT {%q: %q}\r\n", field, users.Forward(subject, "", nil))
	}
	const refused, restricted = "Authorization Violation", "team shop may not read"
	for name, c := range map[string]struct {
		address string
		tls     *tls.Config
		send    string
		want    string
	}{
		"claims another user at the broker":    {f.cfg.Listen.NATS, member, claim("proxy_sig", "CN=full"), refused},
		"claims to be unlisted at the broker":  {f.cfg.Listen.NATS, member, claim("proxy_sig", "CN=other"), refused},
		"claims another user at the gateway":   {f.cfg.Listen.Gateway, member, claim("proxy_ſig", "CN=full"), restricted},
		"clears the field in a second CONNECT": {f.cfg.Listen.Gateway, member, "CONNECT {}\r\nCONNECT {\"user\": \"\", \"proxy_sig\": \"\"}\r\n", restricted},
		"sends a CONNECT without fields":       {f.cfg.Listen.Gateway, member, "CONNECT null\r\n", refused},
		"relies on the gateway's certificate":  {f.unverifying, noCertificate, "CONNECT {}\r\n", refused},
	} {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(startTimeout))
		if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil { // INFO
			t.Fatal(err)
		}
		cfg := c.tls.Clone()
		cfg.ServerName = "127.0.0.1"
		secure := tls.Client(conn, cfg)
		if _, err := io.WriteString(secure, c.send+"SUB reply 1\r\nPUB $JS.API.STREAM.INFO.HR@us-east reply 0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(secure)
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "-ERR") && !strings.HasPrefix(lines.Text(), "{") {
		}
		if !strings.Contains(lines.Text(), c.want) {
			t.Errorf("a client that %s got %.100q, %v; want %q", name, lines.Text(), lines.Err(), c.want)
		}
	}
}

func newAccessFixture(t *testing.T) *accessFixture {
	f := &accessFixture{dir: t.TempDir()}
	hash := quickHash(t, "secret")
	anonymous := f.certificate(t, "anonymous").Client()
	f.users = "teams: [{name: shop, publish: [orders.>], read: [ORDERS]}]\nusers:\n  - {name: edge, certificate: CN=edge}\n"
	for _, p := range accessProfiles {
		key, _ := nkeys.CreateUser() // fails only without entropy
		public, _ := key.PublicKey()
		f.users += fmt.Sprintf("  - {name: %s, password: %s, nkey: %s, certificate: CN=%[1]s, %[4]s}\n", p.name, hash, public, p.fields)
		for _, id := range []accessIdentity{
			{method: "password", tls: anonymous, user: p.name, password: "secret"},
			{method: "nkey", tls: anonymous, key: key},
			{method: "certificate", tls: f.certificate(t, p.name).Client()},
		} {
			id.name, id.rights, id.role = p.name+" by "+id.method, p.rights, p.role
			f.identities = append(f.identities, id)
		}
	}
	f.identities = append(f.identities,
		accessIdentity{name: "unlisted", method: "unlisted", tls: anonymous, rights: allRights},
		accessIdentity{name: "wrong password", method: "password", tls: anonymous, user: "full", password: "guess"})
	f.writeUsers(t, "allow")
	f.deployment = newDeployment(t, func(c *configs.Config) { f.configure(t, c) }, "us-east")
	f.cfg = f.cfgs["us-east"]
	f.owner = dial(t, f.cfg.Listen.NATS, nats.Secure(anonymous), nats.UserInfo("full", "secret"), nats.Timeout(startTimeout))
	f.bucket("conf", "us-east")
	for _, subject := range []string{"orders.first", "hr.first", "$KV.conf.first"} {
		testkit.Await(t, startTimeout, func(ctx context.Context) error { _, err := f.owner.Publish(ctx, subject, nil); return err })
	}
	edge := f.certificate(t, "edge")
	f.passthrough = f.startGateway(t, gateway.TLS{Backend: edge.Client()})
	f.terminating = f.startGateway(t, gateway.TLS{Backend: edge.Client(), Server: edge.Server(certs.RequireClientCert)})
	f.unverifying = f.startGateway(t, gateway.TLS{Backend: edge.Client(), Server: edge.Server(certs.NoClientCert)})
	return f
}

func (f *accessFixture) configure(t *testing.T, c *configs.Config) {
	f.certificate(t, "node")
	files := certs.In(f.dir, "node")
	c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
	c.UsersFile, c.Gossip.Key = filepath.Join(f.dir, "users.yaml"), "MDEyMzQ1Njc4OWFiY2RlZg=="
	c.Listen.Gateway, c.Listen.Leaf = testkit.FreePort(t), testkit.FreePort(t)
	c.Logs = append(c.Logs, configs.Log{Name: "HR", Topics: []geo.Topic{"hr.>"}})
}

func (f *accessFixture) certificate(t *testing.T, name string) *certs.Identity {
	t.Helper()
	files, err := certs.Create(f.dir, name, []string{"127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	id, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func (f *accessFixture) writeUsers(t *testing.T, unlisted string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(f.dir, "users.yaml"), []byte("unlisted: "+unlisted+"\n"+f.users), 0o600); err != nil {
		t.Fatal(err)
	}
}

// setUnlisted rewrites the users file and waits until the node has applied it.
func (f *accessFixture) setUnlisted(t *testing.T, unlisted string) {
	t.Helper()
	f.writeUsers(t, unlisted)
	testkit.Await(t, startTimeout, func(context.Context) error {
		if st := f.nodes["us-east"].Backend().Local(); st.Unlisted[0].Refuses != (unlisted == "refuse") {
			return errors.New("the node has not read the users file")
		}
		return nil
	})
}

func (f *accessFixture) startGateway(t *testing.T, secure gateway.TLS) (address string) {
	t.Helper()
	g, err := gateway.New(gateway.Config{
		Listen: "127.0.0.1:0", TLS: secure, Log: f.logger, DialTimeout: startTimeout, DrainTime: time.Millisecond,
		Directory: gateway.Static{{Name: "us-east-1", Region: "us-east", NATS: f.cfg.Listen.NATS}},
	})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = g.Run(t.Context()) }) // a failed listener fails the connections
	t.Cleanup(running.Wait)
	return g.Addr()
}

// at connects to a broker or a gateway.
func (id accessIdentity) at(address string) func(*testing.T) (*nats.Conn, error) {
	return func(t *testing.T) (nc *nats.Conn, err error) {
		options := []nats.Option{nats.Secure(id.tls), nats.UserInfo(id.user, id.password), nats.Timeout(startTimeout), nats.IgnoreDiscoveredServers(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})}
		if id.key != nil {
			public, _ := id.key.PublicKey()
			options = append(options, nats.Nkey(public, id.key.Sign))
		}
		testkit.Await(t, startTimeout, func(context.Context) error { // a gateway drops the connection if its broker is slow
			if nc, err = nats.Connect(address, options...); err != nil && !strings.Contains(err.Error(), "Authorization Violation") {
				return err
			}
			return nil
		})
		t.Cleanup(nc.Close)
		return nc, err
	}
}

// leafErrors is a server's logger that reports the first refusal of its leaf node connection.
type leafErrors chan error

func (l leafErrors) Errorf(format string, args ...any) {
	if err := fmt.Errorf(format, args...); strings.Contains(err.Error(), "Authorization Violation") {
		select {
		case l <- err:
		default:
		}
	}
}
func (leafErrors) Noticef(string, ...any) {}
func (leafErrors) Warnf(string, ...any)   {}
func (leafErrors) Fatalf(string, ...any)  {}
func (leafErrors) Debugf(string, ...any)  {}
func (leafErrors) Tracef(string, ...any)  {}

// throughLeaf connects to a plain NATS server that attaches to the broker with the identity.
func (id accessIdentity) throughLeaf(address string) func(*testing.T) (*nats.Conn, error) {
	return func(t *testing.T) (*nats.Conn, error) {
		remote := &server.RemoteLeafOpts{URLs: []*url.URL{{Scheme: "nats-leaf", Host: address}}, TLS: true, TLSConfig: id.tls.Clone(), TLSTimeout: 30}
		if id.user != "" {
			remote.URLs[0].User = url.UserPassword(id.user, id.password)
		}
		if id.key != nil {
			seed, _ := id.key.Seed()
			remote.Nkey = string(seed)
		}
		refused := make(leafErrors, 1)
		leaf := natstest.Start(t, &server.Options{
			DontListen: true, NoSystemAccount: true, LeafNode: server.LeafNodeOpts{Remotes: []*server.RemoteLeafOpts{remote}},
		}, func(s *server.Server) { s.SetLogger(refused, false, false) })
		nc := natstest.Connect(t, leaf)
		deadline := time.After(startTimeout)
		for !leaf.GlobalAccount().SubscriptionInterest("$JS.us-east.API.INFO") {
			select {
			case err := <-refused:
				return nil, err
			case <-deadline:
				t.Fatal("timeout: the leaf node was neither accepted nor refused")
			case <-time.After(5 * time.Millisecond):
			}
		}
		return nc, nil
	}
}

// checkRights tries every right. A missing right must be refused explicitly: a timeout fails the test.
func (f *accessFixture) checkRights(t *testing.T, nc *nats.Conn, want []string) {
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if _, err := f.owner.CreateOrUpdateConsumer(ctx, "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "foreign", MemoryStorage: true}); err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.NewWithDomain(nc, "us-east", jetstream.WithDefaultTimeout(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	read := func(stream string) error {
		c, err := js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{MemoryStorage: true, InactiveThreshold: startTimeout})
		if err != nil {
			return err
		}
		m, err := c.Next(jetstream.FetchContext(ctx))
		if err != nil {
			return err
		}
		return errors.Join(m.DoubleAck(ctx), js.DeleteConsumer(ctx, stream, c.CachedInfo().Name))
	}
	publish := func(subject string) error {
		// The server reports a permission violation beside the request, which stays unanswered.
		ack, err := js.PublishAsync(subject, nil, jetstream.WithRetryAttempts(0))
		if err := errors.Join(err, nc.FlushWithContext(ctx), nc.LastError()); err != nil {
			return err
		}
		select {
		case <-ack.Ok():
			return nil
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	probes := map[string]func() error{
		readOrders:     func() error { return read("ORDERS@us-east") },
		readHR:         func() error { return read("HR@us-east") },
		readBucketLog:  func() error { return read("KV1=conf@us-east") },
		readControlLog: func() error { return read("GEOMQ@us-east") },
		publishOrders:  func() error { return publish("orders.x") },
		publishHR:      func() error { return publish("hr.x") },
		deleteConsumer: func() error { return js.DeleteConsumer(ctx, "ORDERS@us-east", "foreign") },
		createStream: func() error {
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "SCRATCH", Storage: jetstream.MemoryStorage})
			return err
		},
	}
	for _, right := range want { // retried, because a leaf node learns the broker's subjects gradually
		testkit.Await(t, startTimeout, func(context.Context) error {
			if err := probes[right](); err != nil {
				return fmt.Errorf("%s: %w", right, err)
			}
			return nil
		})
		delete(probes, right)
	}
	for right, probe := range probes {
		var refusal *jetstream.APIError
		if err := probe(); !errors.As(err, &refusal) && !errors.Is(err, jetstream.ErrNoStreamResponse) && !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("%s: got %v, want a refusal", right, err)
		}
	}
}

// checkRole sends the admin API one request for each role.
func (f *accessFixture) checkRole(t *testing.T, id accessIdentity) {
	if id.key != nil { // HTTP has no nkey login, so only the unlisted certificate counts
		id.role = ""
	}
	adminClient, err := apiclient.Login{User: id.user, Password: id.password}.Client(f.nodes["us-east"].Admin(), id.tls)
	if err != nil {
		t.Fatal(err)
	}
	defer adminClient.Close()
	_, view := adminClient.Entry(t.Context(), "HR@us-east", 1)
	_, operate := adminClient.Do(t.Context(), api.CreateGroupRequest{Name: "G", Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 1, DryRun: true}, nil)
	_, purge := adminClient.Do(t.Context(), api.PurgeRequest{Log: "HR@us-east", Before: 2, DryRun: true}, nil)
	for role, err := range map[users.Role]error{users.View: view, users.Operate: operate, users.Admin: purge} {
		if allowed := id.role.Covers(role); allowed && err != nil || !allowed && !errors.Is(err, api.ErrForbidden) {
			t.Errorf("a request for the role %s with the role %q: %v", role, id.role, err)
		}
	}
}

// A certificate is a login at the node's gateway even if clients need not present one, and while TLS is optional, when
// the gateway reaches the broker without TLS.
func TestGatewayForwardsAnOptionalCertificate(t *testing.T) {
	t.Parallel()
	f := &accessFixture{dir: t.TempDir(), users: "teams: [{name: shop}]\nusers: [{name: member, team: shop, certificate: CN=member}]\n"}
	f.writeUsers(t, "allow")
	w := newDeployment(t, func(c *configs.Config) {
		f.configure(t, c)
		c.TLS.Verify, c.TLS.Optional = false, true
	}, "us-east")
	nc, err := accessIdentity{tls: f.certificate(t, "member").Client()}.at(w.cfgs["us-east"].Listen.Gateway)(t)
	if err != nil {
		t.Fatal(err)
	}
	reply, err := nc.Request("$JS.API.STREAM.INFO.ORDERS@us-east", nil, startTimeout)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(reply.Data), "team shop may not read") {
		t.Errorf("got %.100s, want the team's refusal", reply.Data)
	}
}

// newGatewayFixture starts a node that allows unlisted clients and does not require certificates.
func newGatewayFixture(t *testing.T, users string) *accessFixture {
	f := &accessFixture{dir: t.TempDir(), users: users}
	f.writeUsers(t, "allow")
	f.deployment = newDeployment(t, func(c *configs.Config) {
		f.configure(t, c)
		c.TLS.Verify = false
	}, "us-east")
	f.cfg = f.cfgs["us-east"]
	return f
}

func TestRefusalNamesTheGatewaysRestrictedUser(t *testing.T) {
	t.Parallel()
	f := newGatewayFixture(t, "users: [{name: edge-none, rights: none, certificate: CN=edge-none}, {name: edge-read, rights: read, certificate: CN=edge-read}]\n")
	for _, user := range []string{"edge-none", "edge-read"} {
		edge := f.certificate(t, user)
		address := f.startGateway(t, gateway.TLS{Backend: edge.Client(), Server: edge.Server(certs.NoClientCert)})
		_, err := accessIdentity{tls: &tls.Config{RootCAs: edge.Client().RootCAs}}.at(address)(t)
		if err == nil || !strings.Contains(err.Error(), "restricted user "+user) {
			t.Errorf("got %v, want a refusal that names %s", err, user)
		}
	}
}

func TestTerminatingGatewaySeesCertificatesOnlyWithClientCA(t *testing.T) {
	t.Parallel()
	f := newGatewayFixture(t, "users: [{name: reader, rights: read, certificate: CN=reader}]\n")
	edge, reader := f.certificate(t, "edge"), accessIdentity{tls: f.certificate(t, "reader").Client()}
	verifying := f.startGateway(t, gateway.TLS{Backend: edge.Client(), Server: edge.Server(certs.RequireClientCert)})
	if _, err := reader.at(verifying)(t); err == nil {
		t.Error("with client_ca, a restricted user's certificate was accepted")
	}
	unverifying := f.startGateway(t, gateway.TLS{Backend: edge.Client(), Server: edge.Server(certs.NoClientCert)})
	if _, err := reader.at(unverifying)(t); err != nil {
		t.Errorf("without client_ca, the client should count as unlisted: %v", err)
	}
}

func TestOnlyATrustedGatewayForwardsCertificateLogins(t *testing.T) {
	t.Parallel()
	const listed = `teams: [{name: shop}]
users: [{name: member, team: shop, certificate: CN=member}, {name: edge, certificate: CN=edge, forwards_logins: %t}, {name: other, certificate: CN=other}]
`
	f := newGatewayFixture(t, fmt.Sprintf(listed, true))
	f.setUnlisted(t, "refuse")
	through := func(name string) string {
		own := f.certificate(t, name)
		return f.startGateway(t, gateway.TLS{Backend: own.Client(), Server: own.Server(certs.RequireClientCert)})
	}
	trusted, untrusted := through("edge"), through("other")
	member, stranger := accessIdentity{tls: f.certificate(t, "member").Client()}, accessIdentity{tls: f.certificate(t, "stranger").Client()}
	if _, err := member.at(untrusted)(t); err == nil {
		t.Error("a gateway without forwards_logins has logged a user in")
	}
	if _, err := stranger.at(trusted)(t); err == nil {
		t.Error("an unlisted certificate was accepted")
	}
	nc := must.Get(member.at(trusted)(t))(t)
	reply := must.Get(nc.Request("$JS.API.STREAM.INFO.ORDERS@us-east", nil, startTimeout))(t)
	if !strings.Contains(string(reply.Data), "team shop may not read") {
		t.Errorf("got %.100s, want the team's refusal", reply.Data)
	}

	f.users = fmt.Sprintf(listed, false)
	f.writeUsers(t, "refuse")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if nc.IsConnected() {
			return errors.New("the login has outlasted the trust in its gateway")
		}
		return nil
	})
}

func TestImportStopsWithoutThePublishRight(t *testing.T) {
	t.Parallel()
	f := &accessFixture{dir: t.TempDir(), users: `teams: [{name: audit, read: [ORDERS]}, {name: other}]
users: [{name: member, team: audit, certificate: CN=member}, {name: reader, rights: read, certificate: CN=reader}, {name: outsider, team: other, certificate: CN=outsider}]
`}
	f.writeUsers(t, "allow")
	w := newDeployment(t, func(c *configs.Config) { f.configure(t, c) }, "us-east")
	logins := map[string]nats.Option{}
	for _, user := range []string{"unlisted", "member", "reader", "outsider"} {
		logins[user] = nats.Secure(f.certificate(t, user).Client())
	}
	config := func(user string, dedupe bool, from int) importer.Config {
		return importer.Config{
			URL: w.cfgs["us-east"].Listen.NATS, Options: []nats.Option{logins[user]},
			Input: strings.NewReader("{}\n{}\n"), Topic: "orders.x", Dedupe: dedupe, FromLine: from, Patience: 3 * time.Second,
		}
	}
	// An earlier import left the second line in the log, so a run with Dedupe has an acknowledged line from the start.
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := importer.Run(ctx, config("unlisted", true, 2))
		return err
	})
	for user, want := range map[string]string{"member": "team audit may not publish to orders.x", "outsider": "team other may not publish", "reader": "may only read logs"} {
		for _, dedupe := range []bool{false, true} {
			_, err := importer.Run(t.Context(), config(user, dedupe, 1))
			if !errors.Is(err, client.ErrDenied) || !errors.Is(err, importer.ErrLog) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s, dedupe %v: got %v, want %q", user, dedupe, err, want)
			}
		}
	}
}

func TestStatusReportsProblemsOfUsersFiles(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("users: [{name: ann, certificate: CN=ann}]\nteams: [{name: shop, read: [ORDERS], groups: [BILING]}]\n")
	w := newDeployment(t, func(c *configs.Config) {
		if c.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="; c.Region == "us-east" {
			c.UsersFile = file
		}
	}, "us-east", "eu-west")
	adminClient, err := apiclient.NewClient(w.nodes["eu-west"].Admin())
	if err != nil {
		t.Fatal(err)
	}
	defer adminClient.Close()
	awaitProblems := func(want ...string) (st api.Status) {
		t.Helper()
		testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
			st, err = adminClient.Status(ctx, api.ScopeAll)
			for _, text := range want {
				if got := fmt.Sprint(st.Verdict.Troubles); err == nil && !strings.Contains(got, text) {
					err = fmt.Errorf("no problem contains %q: %s", text, got)
				}
			}
			return err
		})
		return st
	}
	st := awaitProblems("differ in users_file", "none (unrestricted access) in eu-west", "(users: 1) in us-east", "do not exist: BILING (team shop)")
	if len(st.Unlisted) != 1 || !slices.Equal(st.Unlisted[0].Unrestricted, []string{"ann"}) {
		t.Errorf("got %+v, want the unrestricted user ann", st.Unlisted)
	}
	write("unlisted: allow\n")
	awaitProblems("(users: 0) in us-east")
}
