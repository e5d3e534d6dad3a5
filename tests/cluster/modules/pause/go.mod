module etcd-warden.test/pause

go 1.27.0
