package main

import (
	"flag"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var (
	listen       = flag.String("listen", ":8080", "address for HTTP")
	rate         = flag.Int("rate", int(time.Second/betweenWrites), "writes a second, of each client")
	valueBytes   = flag.Int("value-bytes", 5, "length of each value")
	leaseSeconds = flag.Int64("lease-seconds", 10, "TTL of each client's lease")
	reads        = flag.Bool("read", false, "read each write back")
	overwritten  = flag.Uint("overwrite", 0, "number of grown keys to overwrite, at 250 kB a second")
	compaction   = flag.Duration("compact", 0, "time between two compactions")

	caFile   = flag.String("cacert", "", "as in etcdctl; without it, TLS uses the binding Secret")
	certFile = flag.String("cert", "", "as in etcdctl")
	keyFile  = flag.String("key", "", "as in etcdctl")
	insecure = flag.Bool("insecure-skip-tls-verify", false, "as in etcdctl")
	user     = flag.String("user", "", "as in etcdctl")
)

func dial(endpoints []string) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: endpoints}
	config.Username, config.Password, _ = strings.Cut(*user, ":")
	if strings.HasPrefix(endpoints[0], "https:") {
		if *caFile == "" && !*insecure {
			return connect(endpoints)
		}
		files := transport.TLSInfo{TrustedCAFile: *caFile, CertFile: *certFile, KeyFile: *keyFile, InsecureSkipVerify: *insecure}
		config.TLS = must(files.ClientConfig())
	}
	return clientv3.New(config)
}
