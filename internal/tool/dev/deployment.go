package dev

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// devKey selects 42 in orders.created.42 as the key. It matters only with several queues.
const devKey = 3

// rocketMQQueues is the number of queues in the RMQ log.
const rocketMQQueues = 4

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
	// RocketMQ is the name server address, or empty without Options.RocketMQ.
	RocketMQ string `json:"rocketmq,omitempty"`
}

// AddressesFile returns the file to which a deployment writes its Addresses once it is ready.
func AddressesFile(data string) string { return filepath.Join(data, "dev.json") }

// configure picks ports, creates the gossip key, and writes one configuration per node.
func (o *Options) configure(p *picker) ([]*configs.Config, error) {
	key, err := o.key()
	if err != nil {
		return nil, err
	}
	picked := map[string]listeners{}
	cfgs, err := lab.Topology{Regions: o.Regions, Brokers: o.Brokers, Listen: func(c *configs.Config) (err error) {
		picked[c.Node], err = p.node(c.Node, len(picked))
		c.Listen = picked[c.Node].addresses()
		return err
	}}.Configs(o.Data)
	if err != nil {
		return nil, err
	}
	for i, c := range cfgs {
		c.Data = filepath.Join(o.Data, string(c.Region), c.Node)
		// All nodes start together, so it is enough to join the first node of the deployment and of the region.
		seeds := slices.Compact([]string{cfgs[0].Listen.Gossip, cfgs[i-i%o.Brokers].Listen.Gossip})
		c.Gossip.Key = key
		c.Gossip.Join = without(seeds, c.Listen.Gossip)
		c.Broker.Routes = without(c.Broker.Routes, c.Listen.Cluster)
		c.Logs[0].Queues = o.Queues
		c.Logs[0].Later = o.Later
		c.Logs[0].Key.Token = devKey
		if o.RocketMQ {
			c.Logs = append(c.Logs, configs.RocketMQLog(rocketMQQueues))
			c.Broker.MaxPayload = configs.RocketMQPayload
		}
		for at := range c.Logs {
			c.Logs[at].Confirm.Regions = o.Confirm
		}
		c.FillDefaults()
		if err := os.MkdirAll(c.Data, 0o700); err != nil {
			return nil, fmt.Errorf("create the data directory of %s: %w", c.Node, err)
		}
		if err := lab.WriteConfig(filepath.Join(c.Data, "geomq.yaml"), c); err != nil { // only for reference
			return nil, err
		}
	}
	text, err := json.Marshal(picked)
	if err != nil {
		return nil, err
	}
	return cfgs, sys.ReplaceFile(portsFile(o.Data), text)
}

func without(addresses []string, own string) []string {
	return slices.DeleteFunc(addresses, func(a string) bool { return a == own })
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
