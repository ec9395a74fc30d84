// Package secure reads the certificates of run_session.py --secure.
package secure

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// Config returns nil if the cluster has no TLS.
func Config() *tls.Config {
	directory := os.Getenv("SESSION_CERTIFICATES")
	if directory == "" {
		return nil
	}
	own, err := tls.LoadX509KeyPair(directory+"/guest.pem", directory+"/guest.key")
	if err != nil {
		panic(err)
	}
	authority, err := os.ReadFile(directory + "/members.pem")
	if err != nil {
		panic(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: roots}
}
