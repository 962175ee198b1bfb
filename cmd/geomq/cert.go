package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/certs"
)

func newCert(a *app) *cobra.Command {
	var hosts []string
	var folder, region string
	var days int
	var browser bool
	cmd := &cobra.Command{
		Use:   "cert NAME",
		Short: "Make a certificate for a node, a gateway or a client",
		Long: `cert writes NAME.crt and NAME.key, signed by the authority in ca.crt and ca.key
in the same folder, which is made at the first time. Copy ca.crt to every node,
and keep ca.key to yourself: who has it can let anybody in.

A node's certificate names all hosts by which others reach it. Clients need no
--host. The commands of geomq take theirs from GEOMQ_CERT, GEOMQ_KEY and
GEOMQ_CA. Nodes read a new certificate without being started again, and
geomq status warns 30 days before one expires.

--p12 also writes NAME.p12, which a browser takes: import it with the password
that is printed, and have the browser trust ca.crt. geomq desk needs neither.
A certificate that is there already is used, unless --host or --days is given.`,
		Example: `  geomq cert us-east-1 --host us-east-1.example.com,10.0.1.5 --region us-east --dir certs
  geomq cert billing --dir certs
  geomq cert alice --p12`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != filepath.Base(args[0]) || args[0] == "ca" {
				return usagef("%q can't be the name of a certificate's files; choose a word such as us-east-1, and the folder with --dir", args[0])
			}
			if days < 1 {
				return usagef("--days %d: a certificate has to be good for a day at least", days)
			}
			files := certs.In(folder, args[0])
			if _, err := geo.ParseRegion(region); region != "" && err != nil {
				return &usageError{err}
			}
			_, err := os.Stat(files.Cert)
			if !browser || err != nil || cmd.Flags().Changed("host") || cmd.Flags().Changed("days") {
				err = certs.Issue(folder, files, certs.Bearer{Name: args[0], Hosts: hosts, Region: geo.Region(region), Life: time.Duration(days) * 24 * time.Hour})
			}
			lines := []string{"cert: " + files.Cert, "key: " + files.Key, "ca: " + files.CA}
			if browser && err == nil {
				var password string
				p12 := filepath.Join(folder, args[0]+".p12")
				password, err = certs.ForBrowser(files, p12)
				lines = append(lines, "p12: "+p12, "password: "+password)
			}
			if errors.Is(err, certs.ErrHost) {
				return &usageError{err}
			}
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%w; move it away, or choose another name", err)
			}
			if err != nil {
				return err
			}
			return a.printLines(lines)
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "`HOSTS` parted by commas: names and IP addresses")
	cmd.Flags().StringVar(&region, "region", "", "`REGION` for whose nodes alone it is good (default: any, and clients)")
	cmd.Flags().IntVar(&days, "days", int(certs.Life/(24*time.Hour)), "for how many days it is good; Apple's systems take no more than 825")
	cmd.Flags().BoolVar(&browser, "p12", false, "write a file for browsers, too")
	cmd.Flags().StringVar(&folder, "dir", ".", "folder to write into")
	return cmd
}
