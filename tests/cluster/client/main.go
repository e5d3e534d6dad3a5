// Long-lived clients of etcd with the library's default options. Each argument is the endpoints of one, separated by commas.
//
// GET :8080/notes returns what they have noticed since the last call. GET :8080/fill/N writes N megabytes, and deletes a third.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	betweenWrites = 50 * time.Millisecond
	writeLimit    = 5 * time.Second
	watchLimit    = 30 * time.Second
	leaseSeconds  = 10
)

type notes struct {
	Answered int      `json:"answered"`
	Failed   []string `json:"failed,omitempty"`
	// Watch events and leases.
	Lost []string `json:"lost,omitempty"`
	// Seconds of the slowest write, or of the longest time between two answers.
	Pause     float64 `json:"pause"`
	Elections uint64  `json:"elections"`
}

type client struct {
	sync.Mutex
	etcd             *clientv3.Client
	key              string
	notes            notes
	answeredAt       time.Time
	term             uint64
	written, watched int64
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func (c *client) write() {
	ctx, cancel := context.WithTimeout(context.Background(), writeLimit)
	defer cancel()
	began := time.Now()
	answer, err := c.etcd.Put(ctx, c.key, "value")
	c.Lock()
	defer c.Unlock()
	if err != nil {
		log.Printf("%s: a write failed after %v: %v", c.key, time.Since(began), err)
		c.notes.Failed = append(c.notes.Failed, err.Error())
		return
	}
	pause := max(time.Since(began), time.Since(c.answeredAt))
	if pause > 3*betweenWrites {
		log.Printf("%s: member %x answered after %v", c.key, answer.Header.MemberId, pause)
	}
	c.answeredAt = time.Now()
	c.written = max(c.written, answer.Header.Revision)
	c.notes.Answered++
	c.notes.Pause = max(c.notes.Pause, pause.Seconds())
	if term := answer.Header.RaftTerm; term > c.term {
		log.Printf("%s: term %d", c.key, term)
		c.notes.Elections += term - c.term
		c.term = term
	}
}

func (c *client) lose(what ...any) {
	c.Lock()
	defer c.Unlock()
	log.Print(c.key, ": lost ", fmt.Sprint(what...))
	c.notes.Lost = append(c.notes.Lost, fmt.Sprint(what...))
}

// watch expects every version of the key.
func (c *client) watch() {
	var version int64
	for answer := range c.etcd.Watch(context.Background(), c.key) {
		if answer.Err() != nil {
			log.Print(c.key, ": ", answer.Err())
		}
		for _, event := range answer.Events {
			if version != 0 && event.Kv.Version != version+1 {
				c.lose("the events after version ", version)
			}
			version = event.Kv.Version
			c.Lock()
			c.watched = event.Kv.ModRevision
			c.Unlock()
		}
	}
	c.lose("the watch")
}

func (c *client) keepLease() {
	if lease, err := c.etcd.Grant(context.Background(), leaseSeconds); err == nil {
		for range must(c.etcd.KeepAlive(context.Background(), lease.ID)) {
		}
		c.lose("the lease")
	}
}

// take waits until the watch has caught up, and returns the notes.
func (c *client) take() notes {
	c.Lock()
	defer c.Unlock()
	for written, began := c.written, time.Now(); c.watched < written; {
		if time.Since(began) > watchLimit {
			c.notes.Lost = append(c.notes.Lost, "the latest events")
			break
		}
		c.Unlock()
		time.Sleep(betweenWrites)
		c.Lock()
	}
	taken := c.notes
	taken.Pause = max(taken.Pause, time.Since(c.answeredAt).Seconds())
	c.notes = notes{}
	return taken
}

func repeat(work func()) {
	for range time.Tick(betweenWrites) {
		work()
	}
}

func fill(etcd *clientv3.Client, megabytes int) {
	value := strings.Repeat("v", 100_000)
	for number := range 10 * megabytes {
		must(etcd.Put(context.Background(), fmt.Sprintf("/fill/%d/%d", number%3, number), value))
	}
	must(etcd.Delete(context.Background(), "/fill/0/", clientv3.WithPrefix()))
}

func main() {
	log.SetFlags(log.Lmicroseconds)
	var clients []*client
	for number, endpoints := range os.Args[1:] {
		dial := clientv3.NewFromURLs
		if strings.HasPrefix(endpoints, "https:") {
			dial = connect
		}
		c := &client{etcd: must(dial(strings.Split(endpoints, ","))), key: fmt.Sprint("/client/", number), answeredAt: time.Now()}
		go repeat(c.watch)
		go repeat(c.keepLease)
		go repeat(func() { go c.write() })
		clients = append(clients, c)
	}
	http.HandleFunc("/notes", func(writer http.ResponseWriter, _ *http.Request) {
		var all []notes
		for _, c := range clients {
			all = append(all, c.take())
		}
		must(writer.Write(must(json.Marshal(all))))
	})
	http.HandleFunc("/fill/{megabytes}", func(_ http.ResponseWriter, request *http.Request) {
		fill(clients[0].etcd, must(strconv.Atoi(request.PathValue("megabytes"))))
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
