package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"geomq/internal/sys"
)

// Files in a CA's directory that record how far its replacement has come.
const (
	// oldCAFile holds the certificate of the CA that is being replaced, or was replaced last.
	oldCAFile = "ca.old"
	// newCAFile holds the key and the certificate of the new CA, until it is renamed to ca.key.
	newCAFile = "ca.new"
)

// Phase is the progress of a Replacement.
type Phase int

const (
	// NotStarted means that the CA has never been replaced.
	NotStarted Phase = iota
	// Trusting means that the new CA exists, and the old one still signs certificates.
	Trusting
	// Issuing means that the new CA signs certificates, and the old one is still trusted.
	Issuing
	// Finished means that the old CA is no longer trusted.
	Finished
)

// Replacement replaces a CA in three steps, after each of which the changed files must reach their machines: Trust, Issue
// and Finish. Every write is atomic, so a step can be interrupted and repeated. The caller checks the order of the
// steps, and must not run two at once.
type Replacement struct {
	dir   string
	files []string // of certificates and CAs; the CA's own ca.crt is last, because it records that Finish is complete

	phase    Phase
	old, new *x509.Certificate // nil before they are known
}

// OpenReplacement reads the state of the CA in dir. The steps change those of files that contain the old CA, or a
// certificate from it.
func OpenReplacement(dir string, files []string) (*Replacement, error) {
	r := &Replacement{dir: dir}
	own := In(dir, caName).Cert
	for _, file := range files {
		listed := slices.ContainsFunc(r.files, func(other string) bool { return isSameFile(file, other) })
		if !listed && !isSameFile(file, own) {
			r.files = append(r.files, file)
		}
	}
	r.files = append(r.files, own)
	return r, r.read()
}

func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// read derives the phase from the files.
func (r *Replacement) read() error {
	signer, err := loadCA(r.dir)
	if err != nil {
		return err
	}
	pending, err := readFirstCertificate(filepath.Join(r.dir, newCAFile))
	if err != nil {
		return err
	}
	if pending != nil {
		r.phase = Trusting
		r.old, r.new = signer.Leaf, pending
		return nil
	}
	old, err := readFirstCertificate(filepath.Join(r.dir, oldCAFile))
	if err != nil {
		return err
	}
	if old == nil || old.Equal(signer.Leaf) { // or Trust was interrupted after its first write
		r.phase = NotStarted
		return nil
	}
	trusted, err := readCertificates(In(r.dir, caName).Cert)
	if err != nil {
		return err
	}
	r.old, r.new = old, signer.Leaf
	r.phase = Finished
	if slices.ContainsFunc(trusted, old.Equal) {
		r.phase = Issuing
	}
	return nil
}

// readFirstCertificate returns nil if the file does not exist.
func readFirstCertificate(file string) (*x509.Certificate, error) {
	all, err := readCertificates(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, fmt.Errorf("%s: %w; restore it from a backup", file, ErrNoCertificate)
	}
	return all[0], nil
}

// Phase returns how far the replacement has come.
func (r *Replacement) Phase() Phase { return r.phase }

// Fingerprints returns the CAs' names in Authorities. The replacement must have started.
func (r *Replacement) Fingerprints() (old, new string) { return fingerprint(r.old), fingerprint(r.new) }

// Trust creates a new CA unless a replacement is in progress, and adds it to each CA file that has the old one. It
// returns the files that must reach their machines.
func (r *Replacement) Trust() ([]string, error) {
	if r.phase == NotStarted || r.phase == Finished {
		if err := r.begin(); err != nil {
			return nil, err
		}
	}
	files, err := r.filter(r.trustsOld)
	if err != nil {
		return nil, err
	}
	both := slices.Concat(encodeCertificate(r.old.Raw), encodeCertificate(r.new.Raw))
	return files, editFiles(files, func(text []byte) []byte {
		return replaceCertificate(replaceCertificate(text, r.new, nil), r.old, both)
	})
}

func (r *Replacement) begin() error {
	signer, err := loadCA(r.dir)
	if err != nil {
		return err
	}
	// Some trust stores hold only one CA of a name.
	name := "geomq ca " + time.Now().UTC().Format(time.RFC3339)
	key, cert, err := generate(caTemplate(name), caLifetime, nil)
	if err != nil {
		return err
	}
	if err := sys.ReplaceFileDurably(filepath.Join(r.dir, oldCAFile), encodeCertificate(signer.Leaf.Raw)); err != nil {
		return err
	}
	if err := sys.ReplaceFileDurably(filepath.Join(r.dir, newCAFile), slices.Concat(key, cert)); err != nil {
		return err
	}
	return r.read()
}

// Untrusting returns the CA files that have the old CA, but not the new one.
func (r *Replacement) Untrusting() ([]string, error) {
	return r.filter(func(content []*x509.Certificate) bool {
		return r.trustsOld(content) && !slices.ContainsFunc(content, r.new.Equal)
	})
}

// Issue makes the new CA the signer, and replaces each certificate from the old one with one that is valid for life.
// Keys, names and hosts stay the same. It returns the files that must reach their machines.
func (r *Replacement) Issue(life time.Duration) ([]string, error) {
	if r.phase == Trusting {
		if err := os.Rename(filepath.Join(r.dir, newCAFile), In(r.dir, caName).Key); err != nil {
			return nil, err
		}
		if err := errors.Join(sys.Fsync(r.dir), r.read()); err != nil {
			return nil, err
		}
	}
	signer, err := loadCA(r.dir)
	if err != nil {
		return nil, err
	}
	outdated, err := r.Outdated()
	if err != nil {
		return nil, err
	}
	for _, file := range outdated {
		if _, err := renew(file, r.old, signer, nil, life); err != nil {
			return nil, err
		}
	}
	return r.filter(func(content []*x509.Certificate) bool { return isIssuedBy(content[0], r.new) })
}

// Outdated returns the files with a certificate from the old CA.
func (r *Replacement) Outdated() ([]string, error) {
	return r.filter(func(content []*x509.Certificate) bool { return isIssuedBy(content[0], r.old) })
}

// Finish removes the old CA from each CA file. It returns the files that must reach their machines.
func (r *Replacement) Finish() ([]string, error) {
	files, err := r.filter(r.trustsOld)
	if err != nil {
		return nil, err
	}
	err = editFiles(files, func(text []byte) []byte {
		return replaceCertificate(replaceCertificate(text, r.new, nil), r.old, encodeCertificate(r.new.Raw))
	})
	if err := errors.Join(err, r.read()); err != nil {
		return nil, err
	}
	return r.filter(func(content []*x509.Certificate) bool {
		return content[0].IsCA && slices.ContainsFunc(content, r.new.Equal)
	})
}

// trustsOld reports whether a file is a CA file with the old CA, as opposed to a certificate that is followed by its chain.
func (r *Replacement) trustsOld(content []*x509.Certificate) bool {
	return content[0].IsCA && slices.ContainsFunc(content, r.old.Equal)
}

// filter returns the files whose certificates match. It skips files without any, such as keys.
func (r *Replacement) filter(match func(content []*x509.Certificate) bool) (files []string, err error) {
	for _, file := range r.files {
		content, err := readCertificates(file)
		if err != nil {
			return nil, err
		}
		if len(content) > 0 && match(content) {
			files = append(files, file)
		}
	}
	return files, nil
}

// editFiles rewrites the files in order, and stops at the first error.
func editFiles(files []string, edit func(text []byte) []byte) error {
	for _, file := range files {
		text, err := readPEM(file)
		if err != nil {
			return err
		}
		if edited := edit(text); !bytes.Equal(edited, text) {
			if err := rewrite(file, edited); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadCA returns the CA that signs in dir. While it is being replaced, ca.crt has two CAs, and ca.key selects one.
func loadCA(dir string) (*tls.Certificate, error) {
	files := In(dir, caName)
	candidates, certErr := readCertificates(files.Cert)
	key, keyErr := readPEM(files.Key)
	err := errors.Join(certErr, keyErr)
	if err == nil {
		err = ErrNoCertificate
		for _, ca := range candidates {
			var pair tls.Certificate
			if pair, err = tls.X509KeyPair(encodeCertificate(ca.Raw), key); err == nil {
				return &pair, nil
			}
		}
	}
	return nil, fmt.Errorf("%w: %s with %s: %w", ErrFiles, files.Cert, files.Key, err)
}
