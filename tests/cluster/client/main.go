// Long-lived clients of etcd with the library's default options. Each argument is the endpoints of one, separated by commas.
//
// GET :8080/notes returns what they have noticed since the last call. GET :8080/fill/N writes N megabytes, and deletes a third.
// GET :8080/fragment/N writes N megabytes, and frees scattered pages of them.
// GET :8080/grow/N writes until the database has N megabytes. GET :8080/move?to=ENDPOINTS gives all clients other endpoints.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	betweenWrites = 50 * time.Millisecond
	writeLimit    = 5 * time.Second
	watchLimit    = 30 * time.Second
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
	open             atomic.Int32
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
	// After a move, each open write logs in again. Without a limit, a busy machine never catches up with that.
	open := c.open.Add(1)
	defer c.open.Add(-1)
	if *user != "" && open > int32(1+*rate/10) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), writeLimit)
	defer cancel()
	began := time.Now()
	answer, err := c.etcd.Put(ctx, c.key, strings.Repeat("v", *valueBytes))
	if err == nil && *reads {
		err = c.read(ctx, answer.Header.Revision)
	}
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

func (c *client) read(ctx context.Context, written int64) error {
	answer, err := c.etcd.Get(ctx, c.key, clientv3.WithKeysOnly())
	if err == nil && (len(answer.Kvs) == 0 || answer.Kvs[0].ModRevision < written) {
		c.lose("the write of revision ", written)
	}
	return err
}

// compact keeps between one and two intervals of history.
func (c *client) compact(interval time.Duration) {
	var revision int64
	for range time.Tick(interval) {
		if _, err := c.etcd.Compact(context.Background(), revision); err != nil {
			log.Print("no compaction: ", err)
		}
		c.Lock()
		revision = c.written
		c.Unlock()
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
	if lease, err := c.etcd.Grant(context.Background(), *leaseSeconds); err == nil {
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
	for range time.Tick(time.Second / time.Duration(*rate)) {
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

// fragment leaves free pages of which only a few are adjacent.
func fragment(etcd *clientv3.Client, megabytes int) {
	ctx := context.Background()
	for batch := range megabytes * 4 {
		var puts []clientv3.Op
		for number := range 80 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/fragment/%d/%d/%d", number/20%2, batch, number), strings.Repeat("v", 3000)))
		}
		must(etcd.Txn(ctx).Then(puts...).Commit())
	}
	deleted := must(etcd.Delete(ctx, "/fragment/0/", clientv3.WithPrefix()))
	// The clients' own compaction may come first.
	if _, err := etcd.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		log.Print("no compaction: ", err)
	}
}

// grow writes values of 10 kB. As in a grown database, the order of the keys isn't that of their pages.
func grow(etcd *clientv3.Client, megabytes int) {
	var key uint32
	for must(etcd.Status(context.Background(), etcd.Endpoints()[0])).DbSize < int64(megabytes)*1_000_000 {
		var puts []clientv3.Op
		for range 50 {
			puts = append(puts, putGrown(key))
			key++
		}
		commit := func() (*clientv3.TxnResponse, error) { return etcd.Txn(context.Background()).Then(puts...).Commit() }
		// On a busy disk, a write can time out.
		if _, err := commit(); err != nil {
			log.Print("not grown: ", err)
			must(commit())
		}
	}
}

func putGrown(number uint32) clientv3.Op {
	return clientv3.OpPut(fmt.Sprintf("/grown/%08x", number*2654435761), strings.Repeat("v", 10_000))
}

// overwrite replaces grown values in turn. A snapshot keeps their old pages from being reused.
func overwrite(etcd *clientv3.Client, keys uint32) {
	var number uint32
	for range time.Tick(time.Second / 25) {
		put := putGrown(number % keys)
		go func() {
			if _, err := etcd.Do(context.Background(), put); err != nil {
				log.Print("not overwritten: ", err)
			}
		}()
		number++
	}
}

func main() {
	flag.Parse()
	log.SetFlags(log.Lmicroseconds)
	var clients []*client
	for number, endpoints := range flag.Args() {
		c := &client{etcd: must(dial(strings.Split(endpoints, ","))), key: fmt.Sprint("/client/", number), answeredAt: time.Now()}
		go repeat(c.watch)
		go repeat(c.keepLease)
		go repeat(func() { go c.write() })
		clients = append(clients, c)
	}
	if *overwritten > 0 {
		go overwrite(clients[0].etcd, uint32(*overwritten))
	}
	if *compaction > 0 {
		go clients[0].compact(*compaction)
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
	http.HandleFunc("/grow/{megabytes}", func(_ http.ResponseWriter, request *http.Request) {
		grow(clients[0].etcd, must(strconv.Atoi(request.PathValue("megabytes"))))
	})
	http.HandleFunc("/fragment/{megabytes}", func(_ http.ResponseWriter, request *http.Request) {
		fragment(clients[0].etcd, must(strconv.Atoi(request.PathValue("megabytes"))))
	})
	http.HandleFunc("/move", func(_ http.ResponseWriter, request *http.Request) {
		for _, c := range clients {
			c.etcd.SetEndpoints(strings.Split(request.FormValue("to"), ",")...)
		}
	})
	log.Fatal(http.ListenAndServe(*listen, nil))
}
