package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
)

// A resource is a type of object in the API server.
type resource struct{ prefix, plural string }

var (
	etcds        = resource{"/apis/druid.gardener.cloud/v1alpha1", "etcds"}
	tasks        = resource{"/apis/druid.gardener.cloud/v1alpha1", "etcdopstasks"}
	statefulSets = resource{"/apis/apps/v1", "statefulsets"}
	deployments  = resource{"/apis/apps/v1", "deployments"}
	leases       = resource{"/apis/coordination.k8s.io/v1", "leases"}
	namespaces   = resource{"/api/v1", "namespaces"}
	pods         = resource{"/api/v1", "pods"}
	pvcs         = resource{"/api/v1", "persistentvolumeclaims"}
	pvs          = resource{"/api/v1", "persistentvolumes"}
	services     = resource{"/api/v1", "services"}
	secrets      = resource{"/api/v1", "secrets"}
	configMaps   = resource{"/api/v1", "configmaps"}
	events       = resource{"/api/v1", "events"}

	// discovered has all resources that a namespace can contain, except events, sorted by name.
	discovered []resource

	apiServer, apiToken string
	apiClient           http.Client
)

func (r resource) path(namespace string, rest ...string) string {
	prefix := r.prefix
	if namespace != "" {
		prefix += "/namespaces/" + namespace
	}
	return strings.Join(append([]string{prefix, r.plural}, rest...), "/")
}

func connectToAPI(kubeconfig string) {
	config := parse("%s", must(os.ReadFile(kubeconfig)))
	cluster := config.list("clusters")[0].part("cluster")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(decode(cluster["certificate-authority-data"]))
	apiServer = cluster.text("server")
	apiToken = config.list("users")[0].text("user.token")
	apiClient.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, DisableCompression: true}

	prefixes := []string{"/api/v1"}
	for _, group := range must(get("/apis")).list("groups") {
		prefixes = append(prefixes, "/apis/"+group.text("preferredVersion.groupVersion"))
	}
	for _, prefix := range prefixes {
		for _, found := range must(get(prefix)).list("resources") {
			if found["namespaced"] == true && slices.Contains(found["verbs"].([]any), "list") && found["name"] != "events" {
				discovered = append(discovered, resource{prefix, found.text("name")})
			}
		}
	}
	slices.SortFunc(discovered, func(a, b resource) int { return strings.Compare(a.plural, b.plural) })
}

func decode(value any) []byte {
	text, _ := value.(string)
	return must(base64.StdEncoding.DecodeString(text))
}

type apiError struct{ Reason, Message string }

func (e apiError) Error() string { return e.Message }

func hasReason(err error, reason string) bool {
	status, ok := err.(apiError)
	return ok && status.Reason == reason
}

// stream sends a request. For PATCH, an object is a merge patch, and a list of objects is a JSON patch.
func stream(method, path string, body any) (io.ReadCloser, error) {
	var content []byte
	if body != nil {
		content = must(json.Marshal(body))
	}
	request := must(http.NewRequest(method, apiServer+path, bytes.NewReader(content)))
	request.Header.Set("Authorization", "Bearer "+apiToken)
	request.Header.Set("User-Agent", "trials")
	request.Header.Set("Content-Type", "application/json")
	if _, isList := body.([]object); isList {
		request.Header.Set("Content-Type", "application/json-patch+json")
	} else if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := apiClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < 300 {
		return response.Body, nil
	}
	defer response.Body.Close()
	status := apiError{Message: fmt.Sprint(path, ": ", response.Status)}
	json.NewDecoder(response.Body).Decode(&status)
	return nil, status
}

func call(method, path string, body any) ([]byte, error) {
	answer, err := stream(method, path, body)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	return io.ReadAll(answer)
}

func send(method, path string, body any) error {
	_, err := call(method, path, body)
	return err
}

func get(path string) (o object, err error) {
	answer, err := call("GET", path, nil)
	if err == nil {
		err = json.Unmarshal(answer, &o)
	}
	return o, err
}

func (r resource) list(namespace string) []object {
	list, _ := get(r.path(namespace) + "?resourceVersion=0")
	return sortedByName(list.list("items"))
}

// listAll returns every object of a namespace, sorted by name.
func listAll(namespace string) map[resource][]object {
	all := map[resource][]object{}
	for _, r := range discovered {
		all[r] = r.list(namespace)
	}
	return all
}

func sortedByName(objects []object) []object {
	slices.SortFunc(objects, func(a, b object) int { return strings.Compare(a.name(), b.name()) })
	return objects
}
