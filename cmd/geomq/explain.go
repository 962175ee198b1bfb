package main

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"

	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/gatewayhttp"
)

// explain formats err for the user, with a hint about what to do next. Most geomq errors include one already; network
// errors do not.
func explain(err error) string {
	text := strings.TrimSpace(plain(err))
	hint := hintFor(err)
	if hint == "" || strings.Contains(text, hint) {
		return text
	}
	return text + "\n  " + hint
}

// plain returns the sanitized text of err, without the technical prefixes of package net.
func plain(err error) string {
	requestCancelled := errors.Is(err, context.Canceled) && errors.Is(err, api.ErrNoAnswer)
	if err == context.Canceled || requestCancelled {
		return "interrupted"
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		line = term.Clean(line)
		for _, word := range []string{"dial tcp: ", "dial tcp ", "connect: ", `Get "`} {
			line = strings.ReplaceAll(line, word, "")
		}
		lines[i] = strings.ReplaceAll(line, context.Canceled.Error(), "interrupted")
	}
	return strings.Join(lines, "\n")
}

const (
	hintStart     = "is the node running? Check its address and the network, or specify another node with --admin URL"
	hintGateway   = "is it running? Start one with: geomq gateway; or specify its metrics address with --admin URL"
	hintVersion   = "check that the URL is that of a geomq node's admin API, and compare versions with: geomq version"
	hintTimeout   = "the node is slow or unreachable; try again, or use another node with --admin URL"
	hintBroker    = "list the regions with: geomq region ls; pick another one with --region"
	hintPort      = "another process is listening on that port; stop it or change the port"
	hintAccess    = "the user running geomq lacks permission; check the owner and mode of the path"
	hintLookup    = "the host name can't be resolved; check it, or use an address"
	hintPath      = "check the path"
	hintTrust     = "set GEOMQ_CERT and GEOMQ_KEY to a certificate signed by the nodes' CA, and GEOMQ_CA to that CA; see geomq cert --help"
	hintPlaintext = "GEOMQ_CERT, GEOMQ_KEY and GEOMQ_CA are for nodes that use TLS; unset them for this one"
	hintLogin     = "log in as a user of the nodes' users file, with GEOMQ_USER and GEOMQ_PASSWORD, or in the URL: nats://USER:PASSWORD@HOST:PORT"
	hintNATS      = "an application needs no admin role: specify a broker or a gateway with --nats URL"
	hintDisk      = "the disk is full; free some space and try again"
)

// hintFor returns advice for err, unless its text already has some.
func hintFor(err error) string {
	var lookup *net.DNSError
	switch {
	case errors.Is(err, errNoDeployment), errors.Is(err, errNoRegion), errors.Is(err, errRegionUnreachable):
		return ""
	case errors.Is(err, gatewayhttp.ErrNoAnswer):
		return hintGateway
	case errors.Is(err, certs.ErrFiles), errors.As(err, new(configs.Problems)):
		return "" // the error names the files and their problems
	case certs.Refused(err):
		return hintTrust
	case errors.Is(err, api.ErrForeign):
		return hintVersion
	case errors.Is(err, api.ErrNoAnswer) && strings.Contains(err.Error(), "?"):
		return "" // the error has its own hint
	case client.Refused(err):
		return hintLogin
	case client.IsPlaintextBroker(err):
		return hintPlaintext
	case errors.Is(err, client.ErrUnreachable):
		return hintBroker
	case errors.As(err, &lookup):
		return hintLookup
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return hintTimeout
	case errors.Is(err, api.ErrNoAnswer), errors.Is(err, syscall.ECONNREFUSED):
		return hintStart
	case errors.Is(err, syscall.EADDRINUSE):
		return hintPort
	case errors.Is(err, os.ErrNotExist) && !strings.Contains(err.Error(), ";"):
		return hintPath
	case errors.Is(err, os.ErrPermission):
		return hintAccess
	case errors.Is(err, syscall.ENOSPC):
		return hintDisk
	}
	return ""
}
