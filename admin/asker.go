package admin

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"geomq/geo/users"
)

// asker is who sent a request.
type asker struct {
	// name is that of the users file; of others it is what is known, such as a certificate's subject.
	name string
	role users.Role
	// known ones are listed, or nodes of the deployment.
	known bool
	// node tells that another node asks for itself, as a part of what it does.
	node bool
}

type askerKey struct{}

// askerOf is who sent the request that ctx belongs to.
func askerOf(ctx context.Context) asker {
	a, _ := ctx.Value(askerKey{}).(asker)
	return a
}

// strangerError says that somebody has to log in first.
type strangerError struct{ text string }

func (e strangerError) Error() string { return e.text }

// who finds out who sent r. The error is a strangerError where that person isn't let in.
func (s *Server) who(w http.ResponseWriter, r *http.Request) (asker, error) {
	signed, err := s.signed(w, r)
	if err != nil {
		return asker{}, err
	}
	listed := s.users()
	if by := r.Header.Get(userHeader); signed {
		if by == "" || r.Method != http.MethodPost { // what may be read is for the node that was asked to judge
			return asker{name: by, role: users.Admin, known: true, node: by == ""}, nil
		}
		if u, ok := listed.User(by); ok {
			return asker{name: by, role: u.Admin, known: true}, nil
		}
		a, err := s.stranger(listed, by)
		a.known = true // the node is
		return a, err
	}
	if name, password, given := r.BasicAuth(); given && listed != nil {
		return s.byPassword(listed, r, name, password)
	}
	if !proven(r) {
		return s.stranger(listed, "somebody at "+hostOf(r.RemoteAddr))
	}
	shown := r.TLS.VerifiedChains[0][0]
	if u := listed.ByCertificate(shown); u != nil {
		return asker{name: u.Name, role: u.Admin, known: true}, nil
	}
	return s.stranger(listed, shown.Subject.String())
}

func (s *Server) byPassword(listed *users.Directory, r *http.Request, name, password string) (asker, error) {
	if r.TLS == nil && !isLoopback(r.RemoteAddr) {
		return asker{}, strangerError{"a password is taken only over TLS, or from the node's own machine: ask by https://, and choose another password, since this one could be read on its way"}
	}
	u := listed.ByPassword(name, password)
	if u == nil {
		return asker{}, strangerError{fmt.Sprintf("no user %q with this password is in the users file of %s", name, s.name())}
	}
	return asker{name: u.Name, role: u.Admin, known: true}, nil
}

// stranger is somebody who isn't listed: until the users file refuses them they may do what they could
// without one.
func (s *Server) stranger(listed *users.Directory, name string) (asker, error) {
	if listed.RefusesUnlisted() {
		return asker{}, strangerError{fmt.Sprintf("%s is not in the users file of %s, which refuses who isn't: log in with a user's name and password (GEOMQ_USER and GEOMQ_PASSWORD), or with a certificate that it lists", name, s.name())}
	}
	return asker{name: name, role: users.Admin}, nil
}

// name is the node's, for people.
func (s *Server) name() string {
	self := s.identity(Outcome{})
	return string(self.Region) + "/" + self.Node
}

// users are who is listed now; nil: there is no users file.
func (s *Server) users() *users.Directory {
	if s.cfg.Users == nil {
		return nil
	}
	return s.cfg.Users()
}

// lacks says why a may not do what takes the role needed; "" where a may.
func (s *Server) lacks(a asker, needed users.Role, what string) string {
	if a.role.Covers(needed) {
		return ""
	}
	var others []string
	for _, u := range s.users().Users() {
		if u.Admin.Covers(needed) {
			others = append(others, u.Name)
		}
	}
	has := "has no role here"
	if a.role != "" {
		has = "has the role " + string(a.role)
	}
	given := "nobody has it: give it to somebody in the users file"
	if len(others) > 0 {
		given = "ask " + strings.Join(others[:min(len(others), 5)], ", ") + ", or have it given to you in the users file"
	}
	return fmt.Sprintf("%s %s, and %s takes the role %s; %s", a.name, has, what, needed, given)
}

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// self is what somebody learns of themselves.
type self struct {
	User string     `json:"user"`
	Role users.Role `json:"role"`
	// Known tells whether User is one of the users file, Login whether there is a file to log in by.
	Known bool `json:"known"`
	Login bool `json:"login,omitempty"`
	// Orders are those that the node takes from this person, as they stand behind do/.
	Orders []string `json:"orders"`
}

func (s *Server) serveSelf(w http.ResponseWriter, r *http.Request) {
	a := askerOf(r.Context())
	told := self{User: a.name, Role: a.role, Known: a.known, Login: !a.known && s.users() != nil, Orders: []string{}}
	for path, needed := range s.needs {
		if a.role.Covers(needed) && s.trusts(r, a) {
			told.Orders = append(told.Orders, strings.TrimPrefix(path, orderPath))
		}
	}
	slices.Sort(told.Orders)
	writeJSON(w, http.StatusOK, told)
}

// serveLogin has a browser ask for name and password where nobody is refused yet, and would be asked.
func (s *Server) serveLogin(w http.ResponseWriter, r *http.Request) {
	if _, _, given := r.BasicAuth(); !given && s.users() != nil {
		demand(w, "log in with a name and password of the users file")
		return
	}
	w.Header().Set("Location", "./") // as it stands: the page may be below a path, see Forward
	w.WriteHeader(http.StatusSeeOther)
}

// demand refuses who has to log in; a browser asks for name and password then.
func demand(w http.ResponseWriter, message string) {
	w.Header().Set("WWW-Authenticate", `Basic realm="geomq", charset="UTF-8"`)
	refuse(w, http.StatusUnauthorized, codeForbidden, message)
}
