package main

import (
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func connect(endpoints []string) (*clientv3.Client, error) {
	files := transport.TLSInfo{TrustedCAFile: "/etcd/ca.crt", CertFile: "/etcd/tls.crt", KeyFile: "/etcd/tls.key"}
	config, err := files.ClientConfig()
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config})
}
