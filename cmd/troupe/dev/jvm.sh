# Builds the Maven or Gradle project in the current directory, and becomes a JVM that runs the main class of the source
# file $0. A worker that the build tool ran could be a child of its daemon, and would miss the signals of `troupe dev`.
set -eu
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'kill $! 2> /dev/null && wait; exit 1' TERM INT

tool() {
	if [ -x "./$1w" ]; then echo "./$1w"; else echo "$1"; fi
}

if [ -f pom.xml ]; then
	classes=target/classes:
	MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS-}" "$(tool mvn)" -B -q compile \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath \
		-DincludeScope=runtime -Dmdep.outputFile="$scratch/classpath" &
else
	classes=
	cat > "$scratch/init.gradle" <<-'END'
		allprojects {
		    if (projectDir != gradle.startParameter.currentDir) return
		    tasks.register('troupeClasspath') {
		        def classpath = sourceSets.main.runtimeClasspath
		        def target = new File(project.property('troupeScratch'), 'classpath')
		        dependsOn classpath
		        doLast { target.text = classpath.asPath }
		    }
		}
	END
	"$(tool gradle)" -q --console=plain -I "$scratch/init.gradle" -PtroupeScratch="$scratch" troupeClasspath &
fi
wait $!

classes=$classes$(cat "$scratch/classpath")
rm -rf "$scratch"
package=$(LC_ALL=C sed -n '1s/^\xef\xbb\xbf//; s/^\s*package\s\+\([^;[:space:]]*\).*/\1./p' "$0" | head -n 1)
class=$(basename "$0" .java | sed 's/^\(.*\)\.kt$/\u\1Kt/')
# SQLite's driver loads a native library.
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" --enable-native-access=ALL-UNNAMED -cp "$classes" "$package$class"
