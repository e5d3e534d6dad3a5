// Command peer is an admission webhook as one writes it with controller-runtime: etcd-druid's types
// and validation, and checks of an Etcd that joins an existing cluster. The benchmarks `review` and
// `write` compare etcd-warden with it.
//
// It does less than etcd-warden: it checks some ten of its rules, and its defaulter only respells
// the source's URLs.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	druid "github.com/gardener/etcd-druid/api/core/v1alpha1"
	"github.com/gardener/etcd-druid/api/validation"
	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	dns "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	crlog "sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

func main() {
	address := flag.String("listen", "127.0.0.1:0", "address to listen on")
	certificate := flag.String("cert", "", "certificate file")
	key := flag.String("key", "", "private key file")
	flag.Parse()
	log.Fatal(serve(*address, *certificate, *key))
}

func serve(address, certificate, key string) error {
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	crlog.SetLogger(logr.Discard())
	scheme := runtime.NewScheme()
	if err := druid.AddToScheme(scheme); err != nil {
		return err
	}
	mux := http.NewServeMux()
	for path, webhook := range map[string]*admission.Webhook{
		"/mutate":   admission.WithDefaulter(scheme, defaulter{}),
		"/validate": admission.WithValidator(scheme, validator{}),
	} {
		options := admission.StandaloneOptions{MetricsPath: path}
		handler, err := admission.StandaloneWebhook(webhook, options)
		if err != nil {
			return err
		}
		mux.Handle(path, handler)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	// As controller-runtime's own server is configured.
	server := http.Server{Handler: mux, IdleTimeout: 90 * time.Second, ReadHeaderTimeout: 32 * time.Second}
	fmt.Println(listener.Addr())
	config := &tls.Config{NextProtos: []string{"http/1.1"}, Certificates: []tls.Certificate{pair}}
	return server.Serve(tls.NewListener(listener, config))
}

type defaulter struct{}

// Default respells the source's URLs. If none changes, controller-runtime computes no patch.
func (defaulter) Default(_ context.Context, etcd *druid.Etcd) error {
	joins := etcd.Spec.Etcd.BootstrapWithExistingCluster
	if joins == nil {
		return nil
	}
	for _, member := range joins.Members {
		respell(member.PeerURLs)
	}
	respell(joins.ClientEndpoints)
	return nil
}

// respell writes scheme and host in lower case, and drops a trailing slash.
func respell(urls []string) {
	for index, text := range urls {
		parsed, err := url.Parse(text)
		if err != nil {
			continue
		}
		parsed.Host = strings.ToLower(parsed.Host)
		parsed.Path = strings.TrimSuffix(parsed.Path, "/")
		urls[index] = parsed.String()
	}
}

type validator struct{}

func (validator) ValidateCreate(_ context.Context, etcd *druid.Etcd) (admission.Warnings, error) {
	return nil, invalid(etcd, validate(etcd))
}

func (validator) ValidateUpdate(_ context.Context, old, new *druid.Etcd) (admission.Warnings, error) {
	return nil, invalid(new, append(validation.ValidateEtcdUpdate(new, old), validate(new)...))
}

func (validator) ValidateDelete(context.Context, *druid.Etcd) (admission.Warnings, error) {
	return nil, nil
}

func invalid(etcd *druid.Etcd, errs field.ErrorList) error {
	if len(errs) == 0 {
		return nil
	}
	kind := schema.GroupKind{Group: druid.SchemeGroupVersion.Group, Kind: "Etcd"}
	return apierrors.NewInvalid(kind, etcd.Name, errs)
}

func validate(etcd *druid.Etcd) field.ErrorList {
	errs := validation.ValidateEtcd(etcd)
	spec := field.NewPath("spec")
	if etcd.Spec.Replicas < 0 {
		errs = append(errs, field.Invalid(spec.Child("replicas"), etcd.Spec.Replicas, "must not be negative"))
	}
	joins := etcd.Spec.Etcd.BootstrapWithExistingCluster
	if joins == nil {
		return errs
	}
	path := spec.Child("etcd", "bootstrapWithExistingCluster")
	if len(joins.Members) == 0 {
		errs = append(errs, field.Required(path.Child("members"), "name the members of the existing cluster"))
	}
	names, urls := map[string]bool{}, map[string]bool{}
	for index, member := range joins.Members {
		path := path.Child("members").Index(index)
		for _, problem := range dns.IsDNS1123Label(member.Name) {
			errs = append(errs, field.Invalid(path.Child("name"), member.Name, problem))
		}
		if names[member.Name] {
			errs = append(errs, field.Duplicate(path.Child("name"), member.Name))
		}
		names[member.Name] = true
		for index, text := range member.PeerURLs {
			path := path.Child("peerUrls").Index(index)
			if err := checkURL(text, etcd.Spec.Etcd.PeerUrlTLS != nil); err != nil {
				errs = append(errs, field.Invalid(path, text, err.Error()))
			}
			if urls[text] {
				errs = append(errs, field.Duplicate(path, text))
			}
			urls[text] = true
		}
	}
	for index, text := range joins.ClientEndpoints {
		if err := checkURL(text, etcd.Spec.Etcd.ClientUrlTLS != nil); err != nil {
			errs = append(errs, field.Invalid(path.Child("clientEndpoints").Index(index), text, err.Error()))
		}
	}
	return errs
}

func checkURL(text string, secured bool) error {
	parsed, err := url.Parse(text)
	if err != nil {
		return err
	}
	scheme := "http"
	if secured {
		scheme = "https"
	}
	switch {
	case parsed.Scheme != scheme:
		return fmt.Errorf("must begin with %s://", scheme)
	case parsed.Hostname() == "" || parsed.Port() == "":
		return errors.New("must have a host and a port")
	case parsed.Path != "" || parsed.RawQuery != "" || parsed.User != nil:
		return errors.New("must have nothing behind the port")
	}
	return nil
}
