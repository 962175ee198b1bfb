package dev

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
)

// The log that a dev deployment has.
const (
	devLog   = geo.LogName("ORDERS")
	devTopic = geo.Topic("orders.>")
	// devKey selects 42 in orders.created.42 as the key. It matters only with several queues.
	devKey = 3
)

// DefaultRegions returns the regions of `geomq dev` without --regions.
func DefaultRegions() []geo.Region { return []geo.Region{"us-east", "eu-west", "ap-south"} }

// DefaultData returns the default data directory.
func DefaultData() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a data directory: %w; specify one with --data", err)
	}
	return filepath.Join(cache, "geomq", "dev"), nil
}

// Addresses is the content of dev.json.
type Addresses struct {
	Regions []RegionAddresses `json:"regions"`
}

// RegionAddresses holds the addresses of a region's first node.
type RegionAddresses struct {
	Name  geo.Region `json:"name"`
	NATS  string     `json:"nats"`
	Admin string     `json:"admin"`
}

// AddressesFile returns the file to which a deployment writes its Addresses once it is ready.
func AddressesFile(data string) string { return filepath.Join(data, "dev.json") }

// configure picks ports, creates the gossip key, and writes one configuration per node.
func (o *Options) configure(p *picker) ([]*configs.Config, error) {
	key, err := o.key()
	if err != nil {
		return nil, err
	}
	picked, err := o.pickPorts(p)
	if err != nil {
		return nil, err
	}
	var cfgs []*configs.Config
	for _, region := range o.Regions {
		for i := range o.Brokers {
			cfg := o.config(region, i, picked)
			cfg.Gossip.Key = key
			if err := o.write(cfg); err != nil {
				return nil, err
			}
			cfgs = append(cfgs, cfg)
		}
	}
	return cfgs, nil
}

func nodeName(region geo.Region, i int) string { return fmt.Sprintf("%s-%d", region, i+1) }

func (o *Options) pickPorts(p *picker) (map[string]listeners, error) {
	picked := map[string]listeners{}
	for r, region := range o.Regions {
		for i := range o.Brokers {
			name := nodeName(region, i)
			own, err := p.node(name, r*o.Brokers+i)
			if err != nil {
				return nil, err
			}
			picked[name] = own
		}
	}
	text, err := json.Marshal(picked)
	if err != nil {
		return nil, err
	}
	return picked, sys.ReplaceFile(portsFile(o.Data), text)
}

// config returns the configuration of one node. It joins the first node of the first region, and the first of its own.
func (o *Options) config(region geo.Region, i int, picked map[string]listeners) *configs.Config {
	at := func(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }
	name := nodeName(region, i)
	own := picked[name]
	cfg := configs.Defaults()
	cfg.Region, cfg.Node, cfg.Regions = region, name, o.Regions
	cfg.Data = filepath.Join(o.Data, string(region), name)
	cfg.Listen = configs.Listen{NATS: at(own.NATS), Cluster: at(own.Cluster), Gossip: at(own.Gossip), Admin: at(own.Admin)}
	if o.Leafs {
		cfg.Listen.Leaf = at(own.Leaf)
	}
	for _, seed := range []string{nodeName(o.Regions[0], 0), nodeName(region, 0)} {
		if address := at(picked[seed].Gossip); seed != name && (len(cfg.Gossip.Join) == 0 || cfg.Gossip.Join[0] != address) {
			cfg.Gossip.Join = append(cfg.Gossip.Join, address)
		}
	}
	cfg.Broker.Brokers = o.Brokers
	for other := range o.Brokers {
		if other != i {
			cfg.Broker.Routes = append(cfg.Broker.Routes, at(picked[nodeName(region, other)].Cluster))
		}
	}
	cfg.Logs = []configs.Log{{Name: devLog, Topics: []geo.Topic{devTopic}, Queues: o.Queues, Later: o.Later, Key: configs.Key{Token: devKey}}}
	cfg.FillDefaults()
	return &cfg
}

// write saves the configuration in the node's data directory, for reference.
func (o *Options) write(cfg *configs.Config) error {
	text, err := cfg.Marshal()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(cfg.Data, 0o700); err != nil {
		return fmt.Errorf("create the data directory of %s: %w", cfg.Node, err)
	}
	return sys.ReplaceFile(filepath.Join(cfg.Data, "geomq.yaml"), text)
}

// key reads the deployment's gossip key, or creates it.
func (o *Options) key() (configs.GossipKey, error) {
	path := filepath.Join(o.Data, "key")
	text, err := os.ReadFile(path)
	if err == nil {
		return configs.GossipKey(text), nil
	}
	if !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("read the gossip key: %w", err)
	}
	raw := make([]byte, 32)
	rand.Read(raw) // never fails
	key := base64.StdEncoding.EncodeToString(raw)
	return configs.GossipKey(key), sys.ReplaceFile(path, []byte(key))
}
