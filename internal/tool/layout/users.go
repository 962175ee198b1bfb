package layout

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"geomq/configs"
	"geomq/geo/users"
)

// The users of the certificates that a Plan issues to clients.
var (
	operatorUser   = users.User{Name: "operator", Certificate: "CN=operator", Admin: users.Admin}
	backupUser     = users.User{Name: "backup", Certificate: "CN=backup", Admin: users.Admin, Rights: users.RightsNone}
	prometheusUser = users.User{Name: "prometheus", Certificate: "CN=prometheus", Admin: users.View, Rights: users.RightsNone}
	gatewayUser    = users.User{Name: "gateway", Certificate: "CN=gateway", Admin: users.View, Rights: users.RightsNone}
)

// defaultUsersComment begins the users file of a deployment that was given none.
const defaultUsersComment = `# The same on every node. Other certificates of the CA are applications: they can use every log, but have no admin role.
# To admit only listed applications, add them with geomq user add, and write unlisted: refuse.
`

// hasDefaultUsers reports whether the Plan generates the users file.
func (p *Plan) hasDefaultUsers() bool { return p.newDeployment() && p.spec.UsersFile == "" }

// defaultUsers returns the users file of a deployment that was given none.
func (p *Plan) defaultUsers() ([]byte, error) {
	list, err := withCredentials(p.requiredUsers())
	if err != nil {
		return nil, err
	}
	listed, err := users.New(list, nil, false)
	if err != nil {
		return nil, err
	}
	return configs.MarshalUsers(listed, defaultUsersComment)
}

// GatewaysAdmitUnlisted reports whether the existing nodes in dir accept unlisted clients through a gateway that
// terminates TLS, as those with the generated users file do. It is false if their users file cannot be read.
func GatewaysAdmitUnlisted(dir string, existingConfigs []*configs.Config) bool {
	for _, c := range existingConfigs {
		if c.UsersFile == "" {
			continue
		}
		listed, err := configs.LoadUsers(filepath.Join(dir, c.Node, c.UsersFile))
		if err != nil || listed.RefusesUnlisted() {
			return false
		}
		gateway := listed.BySubject(gatewayUser.Certificate)
		return gateway != nil && gateway.Unrestricted()
	}
	return false
}

// newDeployment reports whether the Plan has no nodes of an earlier run.
func (p *Plan) newDeployment() bool {
	return !slices.ContainsFunc(p.nodes, func(n *node) bool { return !n.isNew })
}

// currentUsers returns the users file for new nodes: that of the Spec, or else the copy in the directory of an existing
// node. listed is nil if there is none. Copies that differ are an error, since an old one may list removed users.
func (p *Plan) currentUsers(dir string) (source string, listed *users.Directory, err error) {
	source = p.spec.UsersFile
	if source != "" {
		if listed, err = configs.LoadUsers(source); err != nil {
			return "", nil, err
		}
	}
	for _, n := range p.nodes {
		if n.isNew || !filepath.IsLocal(n.config.UsersFile) {
			continue
		}
		file := filepath.Join(dir, n.config.Node, n.config.UsersFile)
		other, err := configs.LoadUsers(file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return "", nil, err
		case listed == nil:
			source, listed = file, other
		case configs.UsersSetting(other) != configs.UsersSetting(listed):
			return "", nil, fmt.Errorf("the users files %s and %s differ; copy the current one to every node's directory and run this again", source, file)
		}
	}
	return source, listed, nil
}

// requiredUser is a user without which a part of the deployment cannot log in.
type requiredUser struct {
	users.User
	purpose string // who logs in as this user
}

// requiredUsers returns the users that this run's certificates and access key log in as.
func (p *Plan) requiredUsers() (all []requiredUser) {
	if p.newDeployment() {
		all = append(all,
			requiredUser{operatorUser, "the certificate in " + client + "/"},
			requiredUser{backupUser, "backup jobs"},
			requiredUser{prometheusUser, "Prometheus"})
	}
	switch {
	case p.hasDefaultUsers():
		// Gateways may be added later. Brokers refuse the unlisted clients of one that has fewer rights than they do.
		unrestricted := gatewayUser
		unrestricted.Rights = ""
		all = append(all, requiredUser{unrestricted, "the gateways"})
	case len(p.gateways) > 0:
		all = append(all, requiredUser{gatewayUser, "the gateways"})
	}
	if p.newDeployment() && p.spec.RocketMQ {
		all = append(all, requiredUser{users.User{Name: cmp.Or(p.spec.RocketMQUser, accessKey)}, "the RocketMQ access key"})
	}
	return all
}

// in returns the entry of listed that the certificate or access key logs in as.
func (r requiredUser) in(listed *users.Directory) (users.User, bool) {
	if r.Certificate == "" {
		return listed.User(r.Name)
	}
	if found := listed.BySubject(r.Certificate); found != nil {
		return *found, true
	}
	return users.User{}, false
}

// command returns the command that adds the user to a file.
func (r requiredUser) command(file string) string {
	words := []string{"geomq user add", r.Name}
	if r.Certificate != "" {
		words = append(words, "--certificate", r.Certificate, "--admin", string(r.Admin))
	}
	if r.Rights != "" {
		words = append(words, "--rights", string(r.Rights))
	}
	return strings.Join(append(words, "--file", file), " ")
}

// missingUsers returns the required users that are not listed.
func (p *Plan) missingUsers(listed *users.Directory) (missing []requiredUser) {
	for _, r := range p.requiredUsers() {
		if _, ok := r.in(listed); ok {
			continue
		}
		// A person called "operator" must not become an administrator, so the certificate gets an entry of its own.
		if _, taken := listed.User(r.Name); taken {
			r.Name += "-certificate"
		}
		missing = append(missing, r)
	}
	return missing
}

// UsersAdvice checks the users file for the deployment in dir. It returns what Write changes in that file, and what
// is left to the operator. It must be called before Write.
func (p *Plan) UsersAdvice(dir string) (all []string, err error) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if len(p.gateways) == 0 && !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.isNew }) {
		return nil, nil
	}
	if p.hasDefaultUsers() {
		add("Each node's %s lists you, the gateways, backup jobs and Prometheus. Other certificates of the CA can use every log, but have no admin role.", usersFile)
		return all, nil
	}
	source, listed, err := p.currentUsers(dir)
	if err != nil || listed == nil {
		return nil, err
	}
	if name := p.spec.RocketMQUser; name != "" {
		if _, ok := listed.User(name); !ok {
			return nil, fmt.Errorf("%s has no user %s for the RocketMQ access key; add it with: geomq user add %s --team TEAM --file %s", source, name, name, source)
		}
	}
	for _, r := range p.requiredUsers() {
		found, ok := r.in(listed)
		switch {
		case !ok:
		case !found.Admin.Covers(r.Admin):
			add("%s, the user of %s, lacks the role %s. Write admin: %[3]s into its entry in the users file of every node.", found.Name, r.purpose, r.Admin)
		case r.Certificate == "" && (found.Rights == users.RightsNone || found.Rights == users.RightsRead):
			add("%s, the user of %s, has rights: %s, so it cannot publish or use groups. Give it a team in the users file of every node.", found.Name, r.purpose, found.Rights)
		}
	}
	for _, r := range p.missingUsers(listed) {
		switch {
		case !p.newDeployment():
			add("The users file has no user for %s. Run this, and copy the file to every node: %s", r.purpose, r.command(source))
		case r.Certificate != "":
			add("%s gets the user %s (%s, role %s) for %s.", source, r.Name, r.Certificate, r.Admin, r.purpose)
		default:
			add("%s gets the user %s for %s. It may use every log until you give it a team.", source, r.Name, r.purpose)
		}
	}
	if p.newDeployment() && !listed.RefusesUnlisted() {
		add("%s lets unlisted clients use every log, so the nodes' copies have unlisted: refuse. Write that into %[1]s too before you copy it again.", source)
	}
	return all, nil
}

// addRequiredUsers adds the missing users of a new deployment to the users file of the Spec. If only the nodes' copies
// had them, the operator would lock them out by editing the original and copying it to the nodes.
func (p *Plan) addRequiredUsers() error {
	source := p.spec.UsersFile
	if source == "" || !p.newDeployment() {
		return nil
	}
	listed, err := configs.LoadUsers(source)
	if err != nil {
		return err
	}
	missing := p.missingUsers(listed)
	if len(missing) == 0 {
		return nil
	}
	added, err := withCredentials(missing)
	if err != nil {
		return err
	}
	var commands []string
	for _, r := range missing {
		commands = append(commands, r.command(source))
	}
	err = configs.ChangeUsers(source, func(d *users.Directory) (*users.Directory, error) {
		return users.New(append(d.Users(), added...), d.Teams(), d.RefusesUnlisted())
	})
	if err != nil {
		return fmt.Errorf("%w\n%s lacks users that the deployment needs; add them and run this again:\n  %s", err, source, strings.Join(commands, "\n  "))
	}
	return nil
}

// withCredentials returns the entries of required users for a users file.
func withCredentials(required []requiredUser) (list []users.User, err error) {
	for _, r := range required {
		if r.Certificate == "" {
			// The access key needs no password, but every user must have a credential. This password is not kept.
			if r.Password, err = users.Hash(rand.Text()); err != nil {
				return nil, err
			}
		}
		list = append(list, r.User)
	}
	return list, nil
}

// copyUsers copies the current users file to name in a new node's directory. If there is no copy, the new node does
// not start until it is given one.
func (p *Plan) copyUsers(d *staging, into, name string) error {
	if !filepath.IsLocal(name) {
		return nil
	}
	if d.defaultUsers != nil {
		return write(filepath.Join(into, name), d.defaultUsers, 0o600)
	}
	source, listed, err := p.currentUsers(d.dir)
	if err != nil || listed == nil {
		return err
	}
	text, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	target := filepath.Join(into, name)
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	if err := write(target, text, 0o600); err != nil {
		return err
	}
	if listed.RefusesUnlisted() || !p.newDeployment() {
		return nil
	}
	// The original may belong to a running deployment that still has unlisted clients, so only the copy changes.
	return configs.ChangeUsers(target, func(d *users.Directory) (*users.Directory, error) {
		return users.New(d.Users(), d.Teams(), true)
	})
}
