package main

import (
	"crypto/tls"

	"geomq/client"
	"geomq/geo/certs"
	"geomq/internal/admin/apiclient"
)

// Environment variables for the TLS files and the login that commands use.
const (
	certEnv     = "GEOMQ_CERT"
	keyEnv      = "GEOMQ_KEY"
	caEnv       = "GEOMQ_CA"
	userEnv     = "GEOMQ_USER"
	passwordEnv = "GEOMQ_PASSWORD"
)

// credentials authenticate a command to nodes and brokers.
type credentials struct {
	secure *tls.Config // nil if no TLS variable is set
	login  apiclient.Login
}

// options returns the options for broker connections.
func (c credentials) options() client.Options {
	return append(client.Secure(c.secure), client.Login(c.login.User, c.login.Password)...)
}

// credentials reads the credentials from the environment.
func (a *app) credentials() (credentials, error) {
	secure, err := a.secure()
	if err != nil {
		return credentials{}, err
	}
	login, err := a.login()
	return credentials{secure, login}, err
}

func (a *app) login() (apiclient.Login, error) {
	user, _ := a.lookup(userEnv)
	password, _ := a.lookup(passwordEnv)
	if (user == "") != (password == "") {
		return apiclient.Login{}, usagef("%s requires %s; set both or neither", userEnv, passwordEnv)
	}
	if user == "" && a.nodeLogin {
		return apiclient.Login{Now: a.nodeSecret()}, nil
	}
	return apiclient.Login{User: user, Password: password}, nil
}

// trust returns the TLS files named in the environment, or else those of the local node.
func (a *app) trust() (files certs.Files, err error) {
	for name, file := range map[string]*string{certEnv: &files.Cert, keyEnv: &files.Key, caEnv: &files.CA} {
		*file, _ = a.lookup(name)
	}
	if files == (certs.Files{}) {
		if node := a.localNode(); node != nil {
			files = certs.Files{Cert: node.TLS.Cert, Key: node.TLS.Key, CA: node.TLS.CA}
		}
	}
	if (files.Cert == "") != (files.Key == "") {
		err = usagef("%s requires %s; set both or neither", certEnv, keyEnv)
	}
	return files, err
}

// secure returns the TLS configuration, or nil if no TLS variable is set.
func (a *app) secure() (*tls.Config, error) {
	files, err := a.trust()
	if err != nil || files == (certs.Files{}) {
		return nil, err
	}
	own, err := certs.Load(files)
	if err != nil {
		return nil, err
	}
	return own.Client(), nil
}
