package configs

import (
	"bytes"
	"path/filepath"
	"slices"
)

// Secrets lists the files that hold secrets of the configuration at path: keys, the users file, ${file:…} references,
// and the configuration itself if it contains a key or password. It ignores errors, which Load reports.
func Secrets(path string) (files []string) {
	data, err := readFile(path, maxFile+1)
	if err != nil {
		return nil
	}
	dir := filepath.Dir(path)
	c, d := decode(data, dir)
	secrets := []string{string(c.Gossip.Key), string(c.Alerts.Secret), string(c.Alerts.Webhook)}
	secretFiles := []string{c.Gossip.KeyFile, c.TLS.Key, c.UsersFile}
	for _, k := range c.RocketMQ.AccessKeys {
		secrets, secretFiles = append(secrets, string(k.Secret)), append(secretFiles, k.SecretFile)
	}
	for _, secret := range secrets {
		if secret != "" && bytes.Contains(data, []byte(secret)) && !slices.Contains(files, path) {
			files = append(files, path)
		}
	}
	named := d.files // already resolved
	for _, file := range secretFiles {
		if file != "" && !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		named = append(named, file)
	}
	for _, file := range named {
		if file != "" && !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}
