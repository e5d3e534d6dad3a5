package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const requestTimeout = 4 * time.Second

// connect connects as an application does: with the binding Secret, to the client Service. With a pod, it connects to that.
func connect(etcd, pod object) (*clientv3.Client, error) {
	namespace := etcd.text("metadata.namespace")
	service := etcd.name() + "-client"
	port := etcd.number("spec.etcd.clientPort")
	if port == 0 {
		port = 2379
	}
	// Each attempt looks the address up again, since a former one may belong to another lane by now.
	dial := func(limited context.Context, _ string) (net.Conn, error) {
		address := services.named(namespace, service).text("spec.clusterIP")
		if pod != nil {
			address = pods.named(namespace, pod.name()).text("status.podIP")
		}
		if net.ParseIP(address) == nil {
			return nil, errors.New("no address")
		}
		return new(net.Dialer).DialContext(limited, "tcp", fmt.Sprint(address, ":", port))
	}
	config := clientv3.Config{
		Endpoints:   []string{fmt.Sprintf("%s.%s.svc:%d", service, namespace, port)},
		DialTimeout: requestTimeout,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
		Logger:      zap.NewNop(),
	}
	binding := secrets.named(namespace, etcd.text("status.binding.name")).part("data")
	// With automatic TLS alone, there is no binding Secret.
	isAutomatic := etcd.get("spec.security.clientAutoTLS") == true
	if (isAutomatic && len(binding) == 0) || strings.HasPrefix(string(decode(binding["endpoints"])), "https:") {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), InsecureSkipVerify: isAutomatic}
		config.TLS.RootCAs.AppendCertsFromPEM(decode(binding["ca.crt"]))
		if pair, err := tls.X509KeyPair(decode(binding["tls.crt"]), decode(binding["tls.key"])); err == nil {
			config.TLS.Certificates = []tls.Certificate{pair}
			return clientv3.New(config)
		}
	}
	config.Username = string(decode(binding["username"]))
	config.Password = string(decode(binding["password"]))
	return clientv3.New(config)
}

func do(client *clientv3.Client, operation clientv3.Op) (clientv3.OpResponse, error) {
	limited, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return client.Do(limited, operation)
}

// doOnce sends one request over a new connection.
func doOnce(etcd, pod object, operation clientv3.Op) (clientv3.OpResponse, error) {
	client, err := connect(etcd, pod)
	if err != nil {
		return clientv3.OpResponse{}, err
	}
	defer client.Close()
	return do(client, operation)
}

// serves reports whether a member answers a linearizable read.
func (t *trial) serves(pod object) bool {
	_, err := doOnce(t.etcdOrPlainSource(etcdOf(pod.name())), pod, clientv3.OpGet(keyOf(0)))
	return err == nil
}

// keepWriting writes five new keys a second until the trial ends. After an error, it turns to the next Etcd.
func (t *trial) keepWriting() {
	for turn := 0; !t.hasEnded.Load(); turn++ {
		time.Sleep(time.Second)
		all := etcds.all(t.namespace)
		if len(all) == 0 {
			continue
		}
		client, err := connect(all[turn%len(all)], nil)
		if err != nil {
			continue
		}
		for ; !t.hasEnded.Load(); time.Sleep(200 * time.Millisecond) {
			number := t.ledger.nextNumber()
			answer, err := do(client, clientv3.OpPut(keyOf(number), t.namespace))
			if err != nil {
				break
			}
			if t.ledger.acknowledge(write{number, answer.Put().Header.ClusterId, clock()}) {
				t.note("cluster %x acknowledges writes, from number %d", answer.Put().Header.ClusterId, number)
			}
		}
		client.Close()
	}
}
