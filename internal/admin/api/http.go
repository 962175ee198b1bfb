package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// Prefix begins the path of every route of the JSON API.
	Prefix = "/api/" + APIVersion + "/"
	// OperationPath is the prefix of all routes that change state, and of no others.
	OperationPath = Prefix + "do/"
)

// PathOf returns the URL path for a verb.
func PathOf(verb string) string { return OperationPath + strings.ReplaceAll(verb, " ", "/") }

const (
	// OperationHeader is required on every operation. A browser sends it cross-site only after a preflight request, which
	// is rejected.
	OperationHeader = "Geomq-Verb"
	// NodeHeader carries the signature that authenticates a node.
	NodeHeader = "Geomq-Node"
	// UserHeader names the original caller of a forwarded request. The signature covers it.
	UserHeader = "Geomq-User"
)

// Limits of a connection, which both ends apply.
const (
	// WriteTimeout is how long a node may take to write a response, or the next part of a streaming one.
	WriteTimeout = 30 * time.Second
	// IdleTimeout is how long an unused connection stays open.
	IdleTimeout = time.Minute
	// MaxHeaderBytes is the maximum size of the headers of a request or a response, in bytes.
	MaxHeaderBytes = 16 << 10
)

// Error codes in responses.
const (
	CodeNotFound   = "not_found"
	CodeVersion    = "unknown_version"
	CodeNotReady   = "not_ready"
	CodeBadRequest = "bad_request"
	CodeMethod     = "method_not_allowed"
	CodeHost       = "wrong_host"
	CodeInternal   = "internal"
	CodeForbidden  = "forbidden"
	CodeRefused    = "refused"
	CodeElsewhere  = "elsewhere"
)

// ErrorBody is the JSON body of an error response.
type ErrorBody struct {
	Error *ErrorText `json:"error"`
}

// ErrorText is the code and the message of an error.
type ErrorText struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// WriteError writes an error response.
func WriteError(w http.ResponseWriter, status int, code, message string) {
	WriteJSON(w, status, ErrorBody{&ErrorText{Code: code, Message: message}})
}

// WriteJSON writes value as the response.
func WriteJSON(w http.ResponseWriter, status int, value any) {
	body, err := json.Marshal(value)
	if err != nil { // only a NaN or infinite float can cause this
		status = http.StatusInternalServerError
		body, _ = json.Marshal(ErrorBody{&ErrorText{Code: CodeInternal, Message: err.Error()}})
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(status)
	w.Write(append(body, '\n')) // an error means that the client has disconnected
}

// SameSite reports whether r has no Origin, or this host's.
func SameSite(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host == r.Host
}

// AllowedHost reports whether hostport is an IP address, localhost or one of names.
func AllowedHost(hostport string, names []string) bool {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if bare, _, zoned := strings.Cut(host, "%"); zoned {
		host = bare
	}
	if net.ParseIP(host) != nil || strings.EqualFold(host, "localhost") {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) })
}

// Signature authenticates one request as coming from a node. An eavesdropper on a plaintext connection can replay that
// request but cannot forge another.
func Signature(secret []byte, method, uri, user string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "geomq admin 1: %q %q %q %x", method, uri, user, sha256.Sum256(body))
	return hex.EncodeToString(mac.Sum(nil))
}

// IsLoopback reports whether address, with or without a port, is a loopback address.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
