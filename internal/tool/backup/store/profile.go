package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"geomq/internal/sys"
)

// profile is the selected profile of the AWS configuration and credentials files. A nested setting has a key such
// as "s3.addressing_style".
type profile struct {
	name, file string
	settings   map[string]string
	services   map[string]string // the services section that the profile refers to
}

// readProfile returns the profile that AWS_PROFILE selects. Only the default profile may be missing: ignoring a
// misspelt name would send the request to the default endpoint.
func readProfile() (*profile, error) {
	p := &profile{name: cmp.Or(os.Getenv("AWS_PROFILE"), "default"), file: awsFile("AWS_CONFIG_FILE", "config"), settings: map[string]string{}}
	config, err := readSections(p.file)
	if err != nil {
		return nil, err
	}
	section, found := config["profile "+p.name]
	if !found && p.name == "default" {
		section, found = config["default"], true
	}
	keysFile := awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	keys, err := readSections(keysFile)
	if err != nil && !(found && hasEnvironmentKey()) { // the file is needed only for the key, or to find the profile
		return nil, err
	}
	if !found && keys[p.name] == nil {
		return nil, fmt.Errorf("AWS_PROFILE is %q, but %s has no [profile %[1]s] and %[3]s has no [%[1]s]: add the profile, or unset the variable", p.name, p.file, keysFile)
	}
	maps.Copy(p.settings, section)
	maps.Copy(p.settings, keys[p.name])
	if name := p.settings["services"]; name != "" {
		if p.services = config["services "+name]; p.services == nil {
			return nil, fmt.Errorf("profile %s has services = %s, but %s has no [services %[2]s]: add the section, or remove the setting", p.name, name, p.file)
		}
	}
	return p, nil
}

// hasEnvironmentKey reports whether the environment variables hold a complete access key.
func hasEnvironmentKey() bool {
	key, err := credentials.NewEnvAWS().GetWithContext(nil)
	return err == nil && !key.SignerType.IsAnonymous()
}

// awsFile returns the path in an environment variable, or else that of a file in ~/.aws.
func awsFile(variable, name string) string {
	path := os.Getenv(variable)
	if home, err := os.UserHomeDir(); path == "" && err == nil {
		return filepath.Join(home, ".aws", name)
	}
	return path
}

// readSections returns the settings of each section of an INI file. A missing file has no sections.
func readSections(path string) (map[string]map[string]string, error) {
	text, err := sys.ReadSmallFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true, InsensitiveKeys: true}, text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	sections := map[string]map[string]string{}
	for _, section := range file.Sections() {
		settings := map[string]string{}
		for _, key := range section.Keys() {
			settings[key.Name()] = key.Value()
			for _, line := range key.NestedValues() {
				name, value, _ := strings.Cut(line, "=")
				if words := strings.Fields(value); len(words) > 0 { // a comment may follow the value
					settings[key.Name()+"."+strings.TrimSpace(name)] = words[0]
				}
			}
		}
		sections[strings.Join(strings.Fields(section.Name()), " ")] = settings
	}
	return sections, nil
}

// region returns the configured region, or "" if there is none.
func (p *profile) region() string {
	return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), p.settings["region"])
}

// endpoint returns the URL of a service, "s3" or "sts", with the precedence of the AWS CLI.
func (p *profile) endpoint(service, fallback string) (*url.URL, error) {
	variable := "AWS_ENDPOINT_URL_" + strings.ToUpper(service)
	for _, setting := range []struct{ name, value string }{
		{variable, os.Getenv(variable)},
		{"AWS_ENDPOINT_URL", os.Getenv("AWS_ENDPOINT_URL")},
		{"endpoint_url of " + service + " in " + p.file, p.services[service+".endpoint_url"]},
		{"endpoint_url in " + p.file, p.settings["endpoint_url"]},
		{"endpoint_url of " + service + " in " + p.file, p.settings[service+".endpoint_url"]}, // as awscli-plugin-endpoint has it
	} {
		if setting.value == "" {
			continue
		}
		u, err := url.Parse(setting.value)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("%s is %q: use the form https://host:port", setting.name, setting.value)
		}
		return u, nil
	}
	return url.Parse(fallback)
}

// hasCredentials reports whether the profile has a key, or a source of keys other than a web identity.
func (p *profile) hasCredentials() bool {
	return slices.ContainsFunc([]string{"aws_access_key_id", "credential_process", "sso_role_name"}, func(key string) bool {
		return p.settings[key] != ""
	})
}
