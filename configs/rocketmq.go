package configs

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go.yaml.in/yaml/v3"

	"geomq/geo"
)

// RocketMQ configures the listener for RocketMQ clients. All fields can be reloaded.
type RocketMQ struct {
	// Networks lists the client networks whose home is each region. No two networks overlap.
	Networks map[geo.Region][]netip.Prefix
	// AccessKeys authenticate clients. Their keys are unique.
	AccessKeys []AccessKey
}

// AccessKey is the credential of a RocketMQ client.
type AccessKey struct {
	Key    string
	Secret Secret
	// SecretFile is where Load reads Secret from. Load then empties it, so at most one of the two is set.
	SecretFile string
	// User names the user of Config.UsersFile whose rights and team the key has. It is empty without a users file.
	User string
}

func (r *RocketMQ) fields() section {
	return section{
		{"networks", networks{&r.Networks}, "none", "REGION: the client networks whose home is that region, such as [10.1.0.0/16]. Other clients use all regions."},
		{"access_keys", items[AccessKey]{&r.AccessKeys, "access keys", "- key: KEY", (*AccessKey).fields}, "", ""},
	}
}

func (k *AccessKey) fields() section {
	return section{
		{"key", textOf(&k.Key), "required", "The access key of a RocketMQ client."},
		{"secret", textOf(&k.Secret), "none", "Its secret key; this or secret_file is required."},
		{"secret_file", textOf(&k.SecretFile), "none", "File that holds the secret key, instead of secret; relative to this file."},
		{"user", textOf(&k.User), "none", "The user whose rights and team the key has; required with users_file, and not allowed without it."},
	}
}

// networks maps regions to lists of IP networks.
type networks struct {
	at *map[geo.Region][]netip.Prefix
}

func (ns networks) decode(d *decoder, path string, n *yaml.Node) {
	decodeByRegion(d, path, n, ns.at, "{us-east: [10.1.0.0/16]}", func(at *[]netip.Prefix) value { return prefixes{at} })
}

func (ns networks) encode() *yaml.Node {
	if *ns.at == nil {
		return nil
	}
	n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	for _, r := range slices.Sorted(maps.Keys(*ns.at)) {
		list := (*ns.at)[r]
		n.Content = append(n.Content, textNode(string(r)), prefixes{&list}.encode())
	}
	return n
}

// prefixes is a list of IP networks in CIDR notation.
type prefixes struct{ at *[]netip.Prefix }

func (ps prefixes) decode(d *decoder, path string, n *yaml.Node) {
	var list []string
	textsOf(&list).decode(d, path, n)
	*ps.at = make([]netip.Prefix, len(list))
	for i, text := range list {
		var err error
		if (*ps.at)[i], err = netip.ParsePrefix(text); err != nil && text != "" { // an empty item is already reported
			d.fail(index(path, i), "%s is not a network; write e.g. 10.1.0.0/16", quote(text))
		}
	}
}

func (ps prefixes) encode() *yaml.Node {
	list := make([]string, len(*ps.at))
	for i, p := range *ps.at {
		list[i] = p.String()
	}
	return textsOf(&list).encode()
}

// readSecrets replaces each SecretFile, which is relative to the decoder's directory, with its content.
func (r *RocketMQ) readSecrets(d *decoder) {
	for i := range r.AccessKeys {
		k := &r.AccessKeys[i]
		if k.SecretFile == "" || k.Secret != "" {
			continue
		}
		text, err := d.textOf(k.SecretFile)
		if err != nil {
			at := index("rocketmq.access_keys", i) + ".secret_file"
			d.report(at, d.lineOf(at), "%v", err)
		}
		k.Secret, k.SecretFile = Secret(text), ""
	}
}

// WithoutSecrets returns a copy of r in which each secret is replaced by a file name, rocketmq-N.secret for the Nth key.
func (r RocketMQ) WithoutSecrets() RocketMQ {
	r.AccessKeys = slices.Clone(r.AccessKeys)
	for i := range r.AccessKeys {
		if k := &r.AccessKeys[i]; k.SecretFile == "" {
			k.Secret, k.SecretFile = "", fmt.Sprintf("rocketmq-%d.secret", i+1)
		}
	}
	return r
}

// RocketMQPayload is a broker.max_payload that fits RocketMQ's largest body, 4 MiB, with its properties.
const RocketMQPayload = 5 * mib

// RocketMQLog returns a log for all RocketMQ topics that no other log stores. Their subjects are rmq.TOPIC.TAG.N, where
// N selects the queue.
func RocketMQLog(queues int) Log {
	return Log{Name: "RMQ", Topics: []geo.Topic{"rmq.>"}, Queues: queues, Key: Key{Token: 4}, Later: day}
}
