package lab

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/sys"
)

// Options configures a Deployment.
type Options struct {
	Topology
	// Program is the path of the geomq binary.
	Program string
	// Dir is the parent of the deployment's temporary directory. The default is os.TempDir.
	Dir string
	// TLS makes all nodes require mTLS. They get a gossip key, and a users file that makes ClientUser an administrator
	// and admits other clients as applications.
	TLS bool
	// Proxy routes the links between regions through Deployment.Proxies, to the first node of the source region. Gossip,
	// admin requests and clients bypass the proxies.
	Proxy bool
	// Configure changes a node's configuration before FillDefaults.
	Configure func(*configs.Config)
}

// ClientUser is the user whose certificate Deployment.ClientTLS presents.
const ClientUser = "operator"

// Route is a direction of replication: Sink pulls from Source.
type Route struct{ Sink, Source geo.Region }

// Deployment runs one `geomq server` process per node.
type Deployment struct {
	Nodes       []*Node          // in the order of Topology.Regions
	Proxies     map[Route]*Proxy // empty without Options.Proxy
	ClientTLS   *tls.Config      // nil without Options.TLS
	ClientFiles certs.Files      // of ClientTLS

	program  string
	dir      string
	http     *http.Client
	gateways []*Process
}

// NewDeployment writes the nodes' configurations, but does not start them. The caller must close the Deployment. An
// invalid configuration is reported as configs.Problems.
func NewDeployment(o Options) (*Deployment, error) {
	dir, err := os.MkdirTemp(o.Dir, "geomq-lab-")
	if err != nil {
		return nil, err
	}
	d := &Deployment{Proxies: map[Route]*Proxy{}, program: o.Program, dir: dir, http: &http.Client{}}
	if err := d.configure(o); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Deployment) configure(o Options) error {
	cfgs, err := o.Configs(d.dir)
	if err == nil && o.TLS {
		err = d.enableTLS(cfgs)
	}
	if err == nil && o.Proxy {
		err = d.startProxies(cfgs)
	}
	if err != nil {
		return err
	}
	for _, c := range cfgs {
		if o.Configure != nil {
			o.Configure(c)
		}
		c.FillDefaults()
		if problems := c.Validate(); len(problems) > 0 {
			return problems
		}
		n := &Node{
			Name: c.Node, NATS: c.Listen.NATS, Admin: AdminURL(c), Config: c,
			program: d.program, file: filepath.Join(d.dir, c.Node+".yaml"), http: d.http,
		}
		d.Nodes = append(d.Nodes, n)
		text, err := c.MarshalBrief(nil) // an earlier release would refuse the defaults of newer options
		if err != nil {
			return err
		}
		if err := sys.ReplaceFile(n.file, text); err != nil {
			return err
		}
	}
	return nil
}

func (d *Deployment) enableTLS(cfgs []*configs.Config) error {
	usersFile := filepath.Join(d.dir, "users.yaml")
	listed := fmt.Sprintf("unlisted: allow\nusers: [{name: %s, certificate: CN=%[1]s, admin: admin}]\n", ClientUser)
	if err := os.WriteFile(usersFile, []byte(listed), 0o600); err != nil {
		return err
	}
	key := make([]byte, 32)
	rand.Read(key) // never fails
	for _, c := range cfgs {
		files := certs.In(d.dir, c.Node)
		err := certs.Issue(d.dir, files, certs.Bearer{Name: c.Node, Hosts: []string{"127.0.0.1"}, Region: c.Region, Life: certs.MaxLifetime})
		if err != nil {
			return err
		}
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
		c.UsersFile = usersFile
		c.Gossip.Key = configs.GossipKey(base64.StdEncoding.EncodeToString(key))
	}
	files, err := certs.Create(d.dir, ClientUser, nil)
	if err != nil {
		return err
	}
	client, err := certs.Load(files)
	if err != nil {
		return err
	}
	d.ClientFiles = files
	d.ClientTLS, d.http.Transport = client.Client(), &http.Transport{TLSClientConfig: client.Client()}
	return nil
}

func (d *Deployment) startProxies(cfgs []*configs.Config) error {
	for _, sink := range cfgs {
		sink.Link.Via = map[geo.Region]string{}
		for _, source := range cfgs {
			if source.Region == sink.Region {
				continue
			}
			route := Route{sink.Region, source.Region}
			if d.Proxies[route] == nil {
				p, err := NewProxy(source.Listen.NATS)
				if err != nil {
					return err
				}
				d.Proxies[route] = p
			}
			sink.Link.Via[source.Region] = d.Proxies[route].Addr()
		}
	}
	return nil
}

// Start launches the nodes that are not running and waits until they are ready. It does not wait for masters and
// slaves, because a slave never becomes ready.
func (d *Deployment) Start(ctx context.Context) error {
	var launched []*Node
	for _, n := range d.Nodes {
		if n.Process != nil && !n.Ended() {
			continue
		}
		if err := n.Launch(); err != nil {
			return err
		}
		launched = append(launched, n)
	}
	for _, n := range launched {
		if n.Config.Broker.Elects() {
			continue
		}
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// StartGateway runs `geomq gateway` with additional arguments, and returns its host:port for clients without waiting.
func (d *Deployment) StartGateway(region geo.Region, args ...string) (string, error) {
	var listen, admin string
	if err := sys.ReserveAddresses(&listen, &admin); err != nil {
		return "", err
	}
	p, err := Start(d.program, append([]string{"gateway", "--region", string(region), "--listen", listen, "--admin", admin}, args...)...)
	if err != nil {
		return "", err
	}
	d.gateways = append(d.gateways, p)
	return listen, nil
}

// Close kills all processes and removes their data. It is idempotent.
func (d *Deployment) Close() (err error) {
	for _, p := range d.gateways {
		p.Kill()
	}
	for _, n := range d.Nodes {
		if n.Process != nil {
			n.Kill()
		}
	}
	for _, n := range d.Nodes {
		ReleasePorts(n.Config)
	}
	for _, p := range d.Proxies {
		err = errors.Join(err, p.Close())
	}
	d.Nodes, d.Proxies = nil, nil
	return errors.Join(err, os.RemoveAll(d.dir))
}
