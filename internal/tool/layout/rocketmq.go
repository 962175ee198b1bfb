package layout

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/configs"
)

const (
	rocketMQPort   = 9876
	rocketMQQueues = 8
	// accessKey and secretFile are those of a new deployment's access key.
	accessKey, secretFile = "geomq-app", "rocketmq.secret"
)

// rocketMQModel returns the configuration whose RocketMQ settings new nodes get, or nil.
func (p *Plan) rocketMQModel() *configs.Config {
	return p.existing(func(c *configs.Config) bool { return c.Listen.RocketMQ != "" })
}

// setRocketMQ gives a new node a RocketMQ listener if it was requested, or if an existing node has one.
func (p *Plan) setRocketMQ(n *node) {
	c := n.config
	switch model := p.rocketMQModel(); {
	case model != nil:
		c.RocketMQ = model.RocketMQ.WithoutSecrets() // the configuration file is readable by all users
	case p.spec.RocketMQ:
		c.Broker.MaxPayload = configs.RocketMQPayload
		key := configs.AccessKey{Key: accessKey, SecretFile: secretFile}
		if c.UsersFile != "" {
			key.User = cmp.Or(p.spec.RocketMQUser, accessKey)
		}
		c.RocketMQ.AccessKeys = []configs.AccessKey{key}
	default:
		return
	}
	if c.Role == configs.RoleWitness {
		c.RocketMQ = configs.RocketMQ{}
		return
	}
	port, on := rocketMQPort+n.ports.nats-defaultPorts.nats, listenHost(n.host)
	c.Listen.RocketMQ = at(on, port)
	if on != n.host {
		c.Advertise.RocketMQ = at(n.host, port)
	}
}

// writeSecrets writes the secret files of the new nodes' access keys. It generates the secret of a new deployment, and
// otherwise copies the files of an existing node. If that has no copy, a new node does not start until it is given one.
func (p *Plan) writeSecrets(d *staging) error {
	generated, model := []byte(rand.Text()+"\n"), p.rocketMQModel()
	for _, n := range p.nodes {
		for _, k := range n.config.RocketMQ.AccessKeys {
			target := filepath.Join(d.stage, n.config.Node, k.SecretFile)
			if _, err := os.Stat(target); err == nil || !n.isNew || !filepath.IsLocal(k.SecretFile) {
				continue
			}
			secret := generated
			if model != nil {
				var err error
				if secret, err = os.ReadFile(filepath.Join(d.dir, model.Node, k.SecretFile)); errors.Is(err, fs.ErrNotExist) {
					continue
				} else if err != nil {
					return err
				}
			}
			if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), write(target, secret, 0o600)); err != nil {
				return err
			}
		}
	}
	return nil
}

// firstAccessKey returns the first access key whose secret is in a file under dir.
func (p *Plan) firstAccessKey(dir string) (key, file string, ok bool) {
	for _, n := range p.nodes {
		for _, k := range n.config.RocketMQ.AccessKeys {
			file := filepath.Join(dir, n.config.Node, k.SecretFile)
			if _, err := os.Stat(file); err == nil && filepath.IsLocal(k.SecretFile) {
				return k.Key, file, true
			}
		}
	}
	return "", "", false
}
