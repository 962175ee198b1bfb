package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
)

// info holds the fields of a server's INFO that the gateway uses.
type info struct {
	AuthRequired bool `json:"auth_required"`
	TLSRequired  bool `json:"tls_required"`
	TLSAvailable bool `json:"tls_available"`
	TLSVerify    bool `json:"tls_verify"`
	LameDuck     bool `json:"ldm"`

	Nonce   string `json:"nonce"`
	Cluster string `json:"cluster"`
}

var (
	infoOp    = []byte("INFO")
	connectOp = []byte("CONNECT")
)

// argument returns the text after the operation op in a protocol line. Like servers, it ignores case.
func argument(line, op []byte) ([]byte, bool) {
	line = bytes.TrimRight(line, "\r\n")
	if len(line) <= len(op) || !bytes.EqualFold(line[:len(op)], op) {
		return nil, false
	}
	if separator := line[len(op)]; separator != ' ' && separator != '\t' {
		return nil, false
	}
	return bytes.TrimSpace(line[len(op):]), true
}

// parseInfo reads an INFO line. The error wraps ErrProtocol.
func parseInfo(line []byte) (info, error) {
	var parsed info
	text, ok := argument(line, infoOp)
	if !ok || !bytes.HasPrefix(text, []byte("{")) {
		return info{}, fmt.Errorf("%w: the backend begins with %s", ErrProtocol, excerpt(line))
	}
	if err := json.Unmarshal(text, &parsed); err != nil {
		return info{}, fmt.Errorf("%w: the backend's INFO: %w", ErrProtocol, err)
	}
	return parsed, nil
}

// clientInfo rewrites an INFO line for clients. It replaces connect_urls with the gateways' addresses and, if the
// gateway terminates TLS, the TLS fields with its own. Other fields are unchanged.
func clientInfo(line []byte, gateways []string, offers TLS) ([]byte, error) {
	text, _ := argument(line, infoOp)
	urls, err := json.Marshal(gateways)
	if err != nil {
		return nil, err
	}
	return rewrite("INFO", text, func(fields map[string]json.RawMessage) {
		delete(fields, "connect_urls")
		delete(fields, "ws_connect_urls")
		if len(gateways) > 0 {
			fields["connect_urls"] = urls
		}
		if offers.Terminates() {
			delete(fields, "tls_verify")
			fields["tls_required"], fields["tls_available"] = json.RawMessage(strconv.FormatBool(!offers.Optional)), json.RawMessage("true")
		}
	})
}

// quietConnect rewrites a CONNECT line to opt out of asynchronous INFO messages, which would reveal server addresses.
// Other lines are left for the server to validate.
func quietConnect(line []byte) []byte {
	text, ok := argument(line, connectOp)
	if !ok {
		return line
	}
	rewritten, err := rewrite("CONNECT", text, func(fields map[string]json.RawMessage) {
		for name := range fields {
			if strings.EqualFold(name, "protocol") { // servers ignore case in field names
				fields[name] = json.RawMessage("0")
			}
		}
	})
	if err != nil {
		return line
	}
	return rewritten
}

// forwardConnect returns a client's CONNECT line with the gateway's statement about the client in place of any
// that the client sent. For any other line it returns an error that wraps ErrProtocol.
func forwardConnect(line []byte, statement string) ([]byte, error) {
	const field = "proxy_sig"
	text, ok := argument(line, connectOp)
	if !ok {
		return nil, fmt.Errorf("%w: it begins with %s instead of CONNECT", ErrProtocol, excerpt(line))
	}
	return rewrite("CONNECT", text, func(fields map[string]json.RawMessage) {
		maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return strings.EqualFold(name, field) })
		fields[field] = json.RawMessage(strconv.Quote(statement))
	})
}

// rewrite changes some fields of a JSON object, and preserves the text of the others.
func rewrite(op string, text []byte, change func(map[string]json.RawMessage)) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil || fields == nil {
		return nil, fmt.Errorf("%w: %s is followed by %s", ErrProtocol, op, excerpt(text))
	}
	change(fields)
	var b bytes.Buffer
	b.WriteString(op + " ")
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(fields); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrProtocol, op, err)
	}
	b.Truncate(b.Len() - 1) // the encoder's line feed
	b.WriteString("\r\n")
	return b.Bytes(), nil
}

// excerpt quotes the start of untrusted text for an error message.
func excerpt(text []byte) string {
	const limit = 40
	if len(text) > limit {
		return fmt.Sprintf("%q…", text[:limit])
	}
	return fmt.Sprintf("%q", text)
}
