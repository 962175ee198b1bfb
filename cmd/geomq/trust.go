package main

import (
	"crypto/tls"

	"geomq/admin"
	"geomq/client"
	"geomq/geo/certs"
)

// The variables that name the files by which commands connect to nodes that speak TLS, and the user of a
// users file that they log in as.
const (
	certEnv     = "GEOMQ_CERT"
	keyEnv      = "GEOMQ_KEY"
	caEnv       = "GEOMQ_CA"
	userEnv     = "GEOMQ_USER"
	passwordEnv = "GEOMQ_PASSWORD"
)

// credentials are how commands show nodes and brokers who asks.
type credentials struct {
	secure *tls.Config // nil: no variable says how
	login  admin.Login
}

// options are for connections to brokers.
func (c credentials) options() client.Options {
	return append(client.Secure(c.secure), client.Login(c.login.User, c.login.Password)...)
}

// credentials are what the variables say.
func (a *app) credentials() (credentials, error) {
	secure, err := a.secure()
	if err != nil {
		return credentials{}, err
	}
	login, err := a.login()
	return credentials{secure, login}, err
}

func (a *app) login() (admin.Login, error) {
	user, _ := a.lookup(userEnv)
	password, _ := a.lookup(passwordEnv)
	if (user == "") != (password == "") {
		return admin.Login{}, usagef("%s goes with %s; set both or neither", userEnv, passwordEnv)
	}
	return admin.Login{User: user, Password: password}, nil
}

// trust names the files of the variables that are set.
func (a *app) trust() (files certs.Files, err error) {
	for name, file := range map[string]*string{certEnv: &files.Cert, keyEnv: &files.Key, caEnv: &files.CA} {
		*file, _ = a.lookup(name)
	}
	if (files.Cert == "") != (files.Key == "") {
		err = usagef("%s goes with %s; set both or neither", certEnv, keyEnv)
	}
	return files, err
}

// secure is how to connect to nodes; nil where no variable says so.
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
