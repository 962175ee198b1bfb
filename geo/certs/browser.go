package certs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"

	"software.sslmate.com/src/go-pkcs12"
)

// ForBrowser writes the certificate, key and CA of f to a PKCS #12 file, and returns its password. It does not
// overwrite an existing file.
func ForBrowser(f Files, path string) (password string, err error) {
	pair, err := readPair(f)
	if err != nil {
		return "", err
	}
	authorities, err := readCertificates(f.CA)
	if err != nil {
		return "", err
	}
	if len(authorities) == 0 {
		return "", fmt.Errorf("%w: %s contains no certificate", ErrFiles, f.CA)
	}
	// Apple systems accept only the legacy algorithms, which are safe with a random password.
	password = rand.Text()
	data, err := pkcs12.LegacyDES.Encode(pair.PrivateKey, pair.Leaf, authorities, password)
	if err != nil {
		return "", err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = file.Write(data)
	return password, errors.Join(err, file.Sync(), file.Close())
}
