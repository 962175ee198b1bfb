package layout

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"geomq/configs"
	"geomq/geo/certs"
)

// Directories besides those of the nodes.
const (
	// authority holds the CA key and the gossip key.
	authority = "authority"
	// client holds the operator's certificate.
	client = "client"
)

// Top-level files, rewritten on each run.
const (
	// PortsFile holds the table of Rules.
	PortsFile = "ports.txt"
	// EnvFile sets the environment variables for geomq commands.
	EnvFile = "env"
)

// Read returns the configurations from earlier runs in dir, which need not exist.
func Read(dir string) (existingConfigs []*configs.Config, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue // left over from an interrupted run
		}
		file := filepath.Join(dir, e.Name(), configFile)
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			continue
		}
		if err != nil {
			return nil, err
		}
		c, err := configs.Outline(text, filepath.Dir(file))
		if err != nil {
			return nil, fmt.Errorf("%s is not a valid configuration:\n%w", file, err)
		}
		existingConfigs = append(existingConfigs, c)
	}
	return existingConfigs, nil
}

// Write creates the directories of new nodes in dir, and those of the CA and the clients if they are missing. It
// overwrites only PortsFile and EnvFile, and changes the users file of the Spec as UsersAdvice describes.
func (p *Plan) Write(dir string) error {
	if err := p.addRequiredUsers(); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	stage, err := os.MkdirTemp(dir, ".new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)
	d := staging{dir: dir, stage: stage, keys: filepath.Join(dir, authority)}
	if err := p.generate(&d); err != nil {
		return err
	}
	for _, name := range d.made {
		if err := os.Rename(filepath.Join(stage, name), filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("%w; run the same command again to continue", err)
		}
	}
	env, err := p.env(dir)
	if err != nil {
		return err
	}
	ports := "Connections that firewalls must allow, by source.\n\n" + Table(p.Rules())
	if p.hasGateways() {
		ports += "\nClients and operators must also reach each standalone gateway, at the port in its gateway.yaml.\n" +
			"Prometheus must reach its metrics port, which is also in that file.\n"
	}
	return errors.Join(replace(filepath.Join(dir, PortsFile), ports), replace(filepath.Join(dir, EnvFile), env))
}

// staging holds a run's output before it is renamed into place.
type staging struct {
	dir, stage string
	keys       string   // the CA's directory
	made       []string // directories in stage

	defaultUsers []byte // the generated users file, if any
}

func (p *Plan) generate(d *staging) error {
	if err := p.authority(d); err != nil {
		return err
	}
	gateways, err := p.writeGateways(d)
	if err != nil {
		return err
	}
	if p.hasDefaultUsers() {
		if d.defaultUsers, err = p.defaultUsers(); err != nil {
			return err
		}
	}
	for _, n := range p.nodes {
		if !n.isNew {
			continue
		}
		name := n.config.Node
		err := d.issueCertificate(name, keyFile, certFile, certs.Bearer{Name: name, Hosts: n.hosts(gateways), Region: n.config.Region, Life: certs.MaxLifetime})
		if err != nil {
			return err
		}
		key, err := os.ReadFile(filepath.Join(d.keys, gossipFile))
		if err != nil {
			return err
		}
		into := filepath.Join(d.stage, name)
		if err := errors.Join(write(filepath.Join(into, gossipFile), key, 0o600), write(filepath.Join(into, configFile), n.text, 0o644),
			p.copyUsers(d, into, n.config.UsersFile), writeAlertSecrets(into, n.config.Alerts)); err != nil {
			return err
		}
	}
	if err := p.writeSecrets(d); err != nil {
		return err
	}
	return d.issueClientCertificates()
}

// issueClientCertificates creates the missing directories of the operator, backup jobs and Prometheus.
func (s *staging) issueClientCertificates() error {
	for dir, bearer := range map[string]string{client: operatorUser.Name, backupUser.Name: backupUser.Name, prometheusUser.Name: prometheusUser.Name} {
		if _, err := os.Stat(filepath.Join(s.dir, dir)); err == nil {
			continue
		}
		if err := s.issueCertificate(dir, dir+".key", dir+".crt", certs.Bearer{Name: bearer, Life: certs.MaxLifetime}); err != nil {
			return err
		}
	}
	return nil
}

// authority locates the CA directory, or creates it for a new deployment.
func (p *Plan) authority(d *staging) error {
	_, err := os.Stat(d.keys)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !p.newDeployment() {
		return fmt.Errorf("%s is missing; it holds the CA that signed the existing nodes' certificates: restore it from where you keep it", d.keys)
	}
	d.keys = filepath.Join(d.stage, authority)
	d.made = append(d.made, authority)
	key := make([]byte, 32)
	rand.Read(key) // never fails
	text := "# Encrypts gossip. The same on every node.\n" + base64.StdEncoding.EncodeToString(key) + "\n"
	return errors.Join(os.Mkdir(d.keys, 0o700), write(filepath.Join(d.keys, gossipFile), []byte(text), 0o600))
}

// issueCertificate creates a directory with a certificate.
func (s *staging) issueCertificate(name, key, cert string, b certs.Bearer) error {
	if _, err := os.Lstat(filepath.Join(s.dir, name)); err == nil {
		return fmt.Errorf("%s already exists but has no %s: move it away", filepath.Join(s.dir, name), configFile)
	}
	into := filepath.Join(s.stage, name)
	s.made = append(s.made, name)
	if err := os.Mkdir(into, 0o755); err != nil {
		return err
	}
	return certs.Issue(s.keys, certs.Files{Cert: filepath.Join(into, cert), Key: filepath.Join(into, key), CA: filepath.Join(into, caFile)}, b)
}

// env returns the content of EnvFile.
func (p *Plan) env(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	var nodes []string
	for _, region := range p.sites() {
		if here := p.in(region); len(here) > 0 {
			nodes = append(nodes, "https://"+here[0].config.Advertise.Admin)
		}
	}
	text := "# Source this file to point geomq commands at this deployment.\n"
	variables := [][2]string{
		{"GEOMQ_ADMIN", strings.Join(nodes, ",")},
		{"GEOMQ_CERT", filepath.Join(dir, client, client+".crt")},
		{"GEOMQ_KEY", filepath.Join(dir, client, client+".key")},
		{"GEOMQ_CA", filepath.Join(dir, client, caFile)},
	}
	if key, file, ok := p.firstAccessKey(dir); ok { // for geomq drill
		variables = append(variables, [2]string{"GEOMQ_ROCKETMQ_KEY", key}, [2]string{"GEOMQ_ROCKETMQ_SECRET_FILE", file})
	}
	for _, v := range variables {
		text += "export " + v[0] + "='" + strings.ReplaceAll(v[1], "'", `'\''`) + "'\n"
	}
	return text, nil
}

// replace atomically writes or overwrites a file.
func replace(path, text string) error {
	if err := os.Remove(path + ".new"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := write(path+".new", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func write(path string, text []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
