package apiserver

import (
	"bytes"
	"context"
	"crypto/hmac"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// caller identifies the sender of a request.
type caller struct {
	// name is the name in the users file, or else a description such as a certificate's subject.
	name string
	role users.Role
	team *users.Team // nil for a caller without one
	// monitor is set for a user with the role view and no rights at brokers, such as Prometheus.
	monitor bool
	// known is set for listed users and for nodes of the deployment.
	known bool
	// node is set if another node makes the request on its own behalf.
	node bool
}

// listedCaller returns the caller for a user in the users file.
func listedCaller(listed *users.Directory, u users.User) caller {
	a := caller{name: u.Name, role: u.Admin, known: true}
	a.monitor = u.Admin == users.View && u.Rights == users.RightsNone
	if team, ok := listed.Team(u.Team); ok && u.Team != "" {
		a.team = &team
	}
	return a
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	a, _ := ctx.Value(callerKey{}).(caller)
	return a
}

// unauthenticatedError means that the caller must log in.
type unauthenticatedError struct{ text string }

func (e unauthenticatedError) Error() string { return e.text }

// authenticate identifies the sender of r. It returns an unauthenticatedError if the sender is rejected.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request) (caller, error) {
	signed, err := s.signed(w, r)
	if err != nil {
		return caller{}, err
	}
	listed := s.users()
	if signed {
		by := r.Header.Get(api.UserHeader)
		// The forwarding node has already authorized a read, unless it is limited to a team.
		authorizedRead := r.Method != http.MethodPost && r.Header.Get(teamHeader) == ""
		if by == "" || authorizedRead {
			return caller{name: by, role: users.Admin, known: true, node: by == ""}, nil
		}
		if u, ok := listed.User(by); ok {
			return listedCaller(listed, u), nil
		}
		// A node without a users file names its caller by the subject of the certificate.
		if u := listed.BySubject(by); u != nil {
			return listedCaller(listed, *u), nil
		}
		a, err := s.unlistedCaller(listed, r, by)
		a.known = true // the forwarding node is authenticated
		return a, err
	}
	if name, password, given := r.BasicAuth(); given && listed != nil {
		return s.byPassword(listed, r, name, password)
	}
	if !hasClientCert(r) {
		return s.unlistedCaller(listed, r, "anonymous at "+hostOf(r.RemoteAddr))
	}
	shown := r.TLS.VerifiedChains[0][0]
	if u := listed.ByCertificate(shown); u != nil {
		return listedCaller(listed, *u), nil
	}
	return caller{}, s.unlistedCertificateError(listed, shown.Subject.String())
}

// unlistedCertificateError explains the refusal of a certificate that belongs to no user. Applications have
// certificates from the same CA, so a certificate alone never grants a role.
func (s *Server) unlistedCertificateError(listed *users.Directory, subject string) error {
	add := fmt.Sprintf("geomq user add NAME --certificate %q --admin ROLE", subject)
	if listed == nil {
		return unauthenticatedError{fmt.Sprintf("the certificate %s has no admin role, because %s has no users file: create one with %s, and set users_file on every node", subject, s.name(), add)}
	}
	return unauthenticatedError{fmt.Sprintf("the certificate %s is not in the users file of %s: log in with a user name and password (GEOMQ_USER and GEOMQ_PASSWORD), or list it with %s", subject, s.name(), add)}
}

func (s *Server) byPassword(listed *users.Directory, r *http.Request, name, password string) (caller, error) {
	if r.TLS == nil && !api.IsLoopback(r.RemoteAddr) {
		return caller{}, unauthenticatedError{"passwords are accepted only over TLS or from the node's own machine: use https://, and change this password, because it was sent in plaintext"}
	}
	u := listed.ByPassword(name, password)
	if u == nil {
		return caller{}, unauthenticatedError{fmt.Sprintf("no user %q with this password is in the users file of %s", name, s.name())}
	}
	return listedCaller(listed, *u), nil
}

// unlistedCaller handles a caller who presents no credentials, or whom the forwarding node has admitted but this node
// does not list. Such a caller is an administrator if the API is open, and is refused otherwise.
func (s *Server) unlistedCaller(listed *users.Directory, r *http.Request, name string) (caller, error) {
	const login = "log in with a user name and password (GEOMQ_USER and GEOMQ_PASSWORD), or with a listed certificate (GEOMQ_CERT and GEOMQ_KEY)"
	switch {
	case listed.RefusesUnlisted():
		return caller{}, unauthenticatedError{fmt.Sprintf("%s is not in the users file of %s, which refuses unlisted users: %s", name, s.name(), login)}
	case s.isOpen(r):
		return caller{name: name, role: users.Admin}, nil
	case listed == nil:
		return caller{}, unauthenticatedError{fmt.Sprintf("%s has no admin role, because %s has no users file: create one with geomq user add, set users_file on every node, and %s", name, s.name(), login)}
	}
	return caller{}, unauthenticatedError{fmt.Sprintf("%s is not in the users file of %s, so it has no admin role: %s", name, s.name(), login)}
}

// isOpen reports whether r needs no login: it is plaintext on a loopback listener, or the node is configured as insecure.
func (s *Server) isOpen(r *http.Request) bool {
	if s.cfg.Verify {
		return false
	}
	return s.cfg.Insecure || (r.TLS == nil && onLoopback(s.listener.Addr()))
}

// name returns the node's name as region/node.
func (s *Server) name() string {
	self := s.identity(api.Outcome{})
	return string(self.Region) + "/" + self.Node
}

// users returns the current users, or nil if there is no users file.
func (s *Server) users() *users.Directory {
	if s.cfg.Users == nil {
		return nil
	}
	return s.cfg.Users()
}

// denyReason explains why a does not have the needed role. It returns "" if a has it.
func (s *Server) denyReason(a caller, needed users.Role, what string) string {
	if a.role.Covers(needed) {
		return ""
	}
	var others []string
	for _, u := range s.users().Users() {
		// A user who can only view is often a machine, such as a gateway.
		if u.Admin.Covers(needed) && u.Admin.Covers(users.Operate) {
			others = append(others, u.Name)
		}
	}
	has := "has no admin role"
	if a.role != "" {
		has = "has the role " + string(a.role)
	}
	given := "have it granted to you in the users file"
	if len(others) > 0 {
		given = "ask " + strings.Join(others[:min(len(others), 5)], ", ") + ", or " + given
	}
	return fmt.Sprintf("%s %s, but %s requires the role %s; %s", a.name, has, what, needed, given)
}

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// self describes the caller to itself.
type self struct {
	User string     `json:"user"`
	Role users.Role `json:"role"`
	Team string     `json:"team,omitempty"`
	// Known reports whether User is in the users file. Login reports whether logging in is possible.
	Known bool `json:"known"`
	Login bool `json:"login,omitempty"`
	// Orders lists the operations that the caller may run, as paths relative to do/.
	Orders []string `json:"orders"`
}

func (s *Server) serveSelf(w http.ResponseWriter, r *http.Request) {
	a := callerOf(r.Context())
	result := self{User: a.name, Role: a.role, Known: a.known, Login: !a.known && s.users() != nil, Orders: []string{}}
	if a.team != nil {
		result.Team = a.team.Name
	}
	for path, op := range s.operations {
		if op.offeredTo(a) {
			result.Orders = append(result.Orders, path)
		}
	}
	slices.Sort(result.Orders)
	api.WriteJSON(w, http.StatusOK, result)
}

// serveLogin makes a browser prompt for credentials even if unlisted users are accepted.
func (s *Server) serveLogin(w http.ResponseWriter, r *http.Request) {
	if _, _, given := r.BasicAuth(); !given && s.users() != nil {
		requireLogin(w, "log in with a name and password from the users file")
		return
	}
	w.Header().Set("Location", "./") // relative, because the dashboard may be served under a path prefix (see Forward)
	w.WriteHeader(http.StatusSeeOther)
}

// requireLogin responds with 401, which makes a browser prompt for credentials.
func requireLogin(w http.ResponseWriter, message string) {
	w.Header().Set("WWW-Authenticate", `Basic realm="geomq", charset="UTF-8"`)
	api.WriteError(w, http.StatusUnauthorized, api.CodeForbidden, message)
}

// signed reports whether a node of this deployment sent r.
func (s *Server) signed(w http.ResponseWriter, r *http.Request) (bool, error) {
	given := r.Header.Get(api.NodeHeader)
	secrets := s.cfg.secrets()
	if given == "" || len(secrets) == 0 {
		return false, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxOperationBytes))
	if err != nil {
		return false, fmt.Errorf("%w: cannot read the request body: %w", api.ErrBadRequest, err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return slices.ContainsFunc(secrets, func(secret []byte) bool {
		return hmac.Equal([]byte(given), []byte(api.Signature(secret, r.Method, r.RequestURI, r.Header.Get(api.UserHeader), body)))
	}), nil
}

// secrets returns the valid secrets, or nil if nodes do not authenticate each other.
func (cfg *Config) secrets() [][]byte {
	if cfg.Secrets == nil {
		return nil
	}
	return cfg.Secrets()
}

// login returns the credentials for requests to other nodes.
func (cfg *Config) login() apiclient.Login {
	return apiclient.Login{Now: func() []byte {
		if all := cfg.secrets(); len(all) > 0 {
			return all[0]
		}
		return nil
	}}
}
