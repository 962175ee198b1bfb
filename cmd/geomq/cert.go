package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/certs"
)

func newCert(a *app) *cobra.Command {
	var hosts []string
	var dir, region, step string
	var days int
	var browser, renew bool
	replacement := caReplacement{app: a}
	cmd := &cobra.Command{
		Use:   "cert NAME",
		Short: "Create or renew certificates, or replace their CA",
		Long: `cert writes NAME.crt and NAME.key, signed by the CA in ca.crt and ca.key in the
same directory. The CA is created on first use. Copy ca.crt to every node, and
keep ca.key secret: anyone who has it can issue valid certificates.

A node's certificate must list every host name and address at which others reach
it. Clients need no --host. geomq commands read their certificate from
GEOMQ_CERT, GEOMQ_KEY and GEOMQ_CA. Nodes load a renewed certificate without a
restart, and geomq status warns 30 days before one expires. A certificate has an
admin role only if the users file lists it; see geomq user add.

--p12 also writes NAME.p12 for browsers. Import it with the printed password,
and add ca.crt to the browser's trusted CAs; geomq dashboard needs neither. With
--p12, an existing certificate is reused unless --host or --days is given.

With --renew, NAME is a certificate file, or a directory such as the one that
geomq init wrote. Its certificates (*.crt and *.pem) are renewed in place with
the same keys, names and hosts, and --host adds hosts to those of nodes. The CA
is in --dir, or else in that directory or its "authority".

--replace-ca moves such a directory to a new CA in three steps, with no restart:
"trust" adds a new CA to the CA files, "issue" replaces the certificates, and
"finish" removes the old CA. Copy the listed files to their machines after each
step. A step can be interrupted and repeated. It is refused with exit code 5
until the running nodes and gateways have loaded the files of the previous one.
The command cannot check applications.`,
		Example: `  geomq cert us-east-1 --host us-east-1.example.com,10.0.1.5 --region us-east --dir certs
  geomq cert billing --dir certs
  geomq cert alice --p12
  geomq cert --renew deployment
  geomq cert --replace-ca trust deployment`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			replace := cmd.Flags().Changed("replace-ca")
			if !replace && (replacement.force || replacement.connection != connectionFlags{}) {
				return usagef("--force, --admin and --dev apply only to --replace-ca")
			}
			if !renew && !replace && (args[0] != filepath.Base(args[0]) || args[0] == "ca") {
				return usagef("%q is not a valid certificate name; use a name such as us-east-1, and set the directory with --dir", args[0])
			}
			if days < 1 {
				return usagef("--days %d: a certificate must be valid for at least one day", days)
			}
			life := time.Duration(days) * 24 * time.Hour
			if (renew || replace) && !cmd.Flags().Changed("dir") {
				dir = findCA(args[0])
			}
			if replace {
				if renew || browser || region != "" || len(hosts) > 0 {
					return usagef("--replace-ca cannot be combined with --renew, --p12, --region or --host")
				}
				replacement.path = args[0]
				replacement.ca = dir
				replacement.life = life
				return replacement.run(cmd.Context(), step)
			}
			if renew {
				if browser || region != "" {
					return usagef("--renew cannot be combined with --p12 or --region")
				}
				return a.renewCertificates(dir, args[0], hosts, life)
			}
			if _, err := geo.ParseRegion(region); region != "" && err != nil {
				return &usageError{err}
			}
			reuse := browser && !cmd.Flags().Changed("host") && !cmd.Flags().Changed("days")
			return a.issueCertificate(dir, certs.Bearer{Name: args[0], Hosts: hosts, Region: geo.Region(region), Life: life}, browser, reuse)
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "comma-separated `HOSTS`: names and IP addresses")
	cmd.Flags().StringVar(&region, "region", "", "restrict the certificate to nodes of `REGION` (default: any node or client)")
	cmd.Flags().IntVar(&days, "days", int(certs.MaxLifetime/(24*time.Hour)), "validity in days; Apple systems accept at most 825")
	cmd.Flags().BoolVar(&browser, "p12", false, "also write a PKCS #12 file for browsers")
	cmd.Flags().BoolVar(&renew, "renew", false, "renew the certificates in the file or directory NAME")
	cmd.Flags().StringVar(&step, "replace-ca", "", "run this `STEP` of replacing the CA of the directory NAME: trust, issue or finish")
	cmd.Flags().BoolVar(&replacement.force, "force", false, "with --replace-ca, do not check the running nodes and gateways")
	ignoreCase(cmd, "replace-ca")
	replacement.connection.flags(cmd)
	cmd.Flags().StringVar(&dir, "dir", ".", "output directory")
	return cmd
}

// issueCertificate writes a certificate, unless reuse is set and it exists. browser adds a PKCS #12 file.
func (a *app) issueCertificate(dir string, bearer certs.Bearer, browser, reuse bool) error {
	files := certs.In(dir, bearer.Name)
	_, err := os.Stat(files.Cert)
	if !reuse || err != nil {
		err = certs.Issue(dir, files, bearer)
	}
	lines := []string{"cert: " + files.Cert, "key: " + files.Key, "ca: " + files.CA}
	if browser && err == nil {
		var password string
		p12 := filepath.Join(dir, bearer.Name+".p12")
		password, err = certs.ForBrowser(files, p12)
		lines = append(lines, "p12: "+p12, "password: "+password)
	}
	switch {
	case errors.Is(err, certs.ErrHost):
		return &usageError{err}
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%w; move it, or choose another name", err)
	case err != nil:
		return err
	}
	return a.printLines(lines)
}

// findCA returns the directory of the CA for the certificates at path, or the current directory if it finds none.
func findCA(path string) string {
	for _, near := range []string{".", "authority", "..", "../authority", "../../authority"} {
		if _, err := os.Stat(filepath.Join(path, near, "ca.key")); err == nil {
			return filepath.Join(path, near)
		}
	}
	return "."
}

// certificateFiles returns path if it is a file, and otherwise the files that may hold certificates in that directory
// and its immediate subdirectories.
func certificateFiles(path string) (files []string, isDir bool, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, false, err
	}
	if !info.IsDir() {
		return []string{path}, false, nil
	}
	for _, pattern := range []string{"*.crt", "*/*.crt", "*.pem", "*/*.pem"} {
		names, _ := fs.Glob(os.DirFS(path), pattern) // the patterns are valid
		for _, name := range names {
			files = append(files, filepath.Join(path, name))
		}
	}
	return files, true, nil
}

func checkHasCA(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "ca.key")); err != nil {
		return fmt.Errorf("%w; name the CA's directory with --dir", err)
	}
	return nil
}

// renewCertificates renews the certificates that certificateFiles finds at path.
func (a *app) renewCertificates(ca, path string, hosts []string, life time.Duration) error {
	files, isDir, err := certificateFiles(path)
	if err != nil {
		return err
	}
	if err := checkHasCA(ca); err != nil {
		return err
	}
	if isDir {
		files = slices.DeleteFunc(files, func(file string) bool { return filepath.Base(file) == "ca.crt" })
	}
	var lines []string
	var failed error
	for _, file := range files {
		switch until, err := certs.Renew(ca, file, hosts, life); {
		case errors.Is(err, certs.ErrHost):
			return &usageError{err}
		case errors.Is(err, certs.ErrNoCertificate) && isDir && filepath.Ext(file) == ".pem": // a key
		case errors.Is(err, certs.ErrForeign) && isDir:
			a.notice("skipped %v", err)
		case err != nil:
			failed = errors.Join(failed, err)
		default:
			lines = append(lines, fmt.Sprintf("%s is valid until %s", file, until.UTC().Format(time.DateOnly)))
		}
	}
	if len(lines) == 0 {
		return cmp.Or(failed, fmt.Errorf("%s has no certificate from the CA in %s", path, ca))
	}
	lines = append(lines, "Copy each file to its machine. Keys are unchanged, and nodes load the certificates without a restart.")
	return errors.Join(failed, a.printLines(lines))
}
