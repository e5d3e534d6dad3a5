/*
 * Confines a statically linked glibc to its built-in name services. build.rs links this into static programs.
 *
 * Otherwise glibc loads the modules that the host's nsswitch.conf names, such as myhostname. They bring a second libc
 * into the process, and crash it. This covers every lookup, also those of libraries that take no custom resolver.
 */
#include <nss.h>

__attribute__((constructor)) static void use_built_in_name_services(void) {
  __nss_configure_lookup("hosts", "files dns");
  __nss_configure_lookup("passwd", "files");
}
